# The image, the packages, the chart and their tests. The Makefile includes this file.

# VERSION and IMAGE are common in the environment, so only the command line overrides these.
VERSION  := $(shell sed -n 's/^const Program = "\(.*\)"/\1/p' internal/sys/version/*.go)
ARCH     := $(shell $(GO) env GOARCH)
ARCHES   := $(ARCH)# amd64, arm64 or both
IMAGE    := spacegrid
PREBUILT :=# a directory with spacegrid (for make kubernetes also shop), to use instead of compiling

HELM       ?= $(or $(shell command -v helm 2>/dev/null),$(wildcard $(CURDIR)/bin/helm/bin/helm))
KUBE_TOOLS ?= bin/kubernetes
CONDA      := micromamba create --yes --quiet --override-channels --channel conda-forge --prefix
HELM_CONDA := kubernetes-helm=4.2
BINARIES    = $(ARCHES:%=bin/linux-%/spacegrid)
SOURCE      = spacegrid-$(VERSION)-source.tar.gz
PLATFORMS   = $(join $(ARCHES:%=%=),$(BINARIES))

.PHONY: image image-push archives dist dist-check chart chart-update kubernetes FORCE

image: bin/image $(BINARIES) ## write the container image to bin/dist; ARCHES="amd64 arm64" for both
	mkdir -p bin/dist && bin/image -tag $(IMAGE):$(VERSION) -out bin/dist $(PLATFORMS)

image-push: bin/image $(BINARIES) ## push the image to your registry: IMAGE=HOST/PATH
	@[ $(IMAGE) != spacegrid ] || { echo "name the repository: make image-push IMAGE=HOST/PATH"; exit 2; }
	bin/image -tag $(IMAGE):$(VERSION) -push $(PLATFORMS)

dist: bin/nfpm image archives ## write the image, archives, .deb, .rpm and checksums to bin/dist
	set -e; for arch in $(ARCHES); do \
		for format in deb rpm; do \
			ARCH=$$arch VERSION=$(VERSION) bin/nfpm package --config deploy/linux/nfpm.yaml --packager $$format --target bin/dist; \
		done; \
	done
	cd bin/dist && $(or $(shell command -v sha256sum 2>/dev/null),shasum -a 256) spacegrid* >SHA256SUMS

archives: $(BINARIES) bin/$(SOURCE)
	set -e; mkdir -p bin/dist; for arch in $(ARCHES); do \
		tar -czf bin/dist/spacegrid-$(VERSION)-linux-$$arch.tar.gz LICENSE -C bin $(SOURCE) -C linux-$$arch spacegrid -C ../../deploy/linux spacegrid.service spacegrid.yaml; \
	done

# What an application can import, for spacegrid new.
bin/$(SOURCE): FORCE
	mkdir -p bin && tar -czf $@ --exclude='*_test.go' --exclude=testdata --exclude=node_modules --exclude=internal/proof \
		LICENSE go.mod go.sum datapump gateway grid internal member processingunit reader telemetry writer

dist-check: dist ## test the image's builder, and install, run and purge the packages in a namespace (needs root)
	cd tools/dist && $(GO) test ./...
	internal/proof/packages bin/dist $(VERSION)

chart: $(if $(PREBUILT),,bin/spacegrid) ## lint and render the Helm chart; gets helm with micromamba if there is none
	@if [ -z "$(HELM)" ] && command -v micromamba >/dev/null; then $(CONDA) "$(CURDIR)/bin/helm" $(HELM_CONDA); fi
	@helm="$(or $(HELM),$(CURDIR)/bin/helm/bin/helm)"; \
	if [ -z "$(HELM)" ] && [ ! -x "$$helm" ]; then echo "skipped: the chart's tests need helm, or micromamba to install it"; exit; fi; \
	SPACEGRID_LAB_BINARY="$(abspath $(or $(PREBUILT),bin))/spacegrid" $(GO) test ./deploy -count=1 -helm "$$helm" $(ARGS)

chart-update: ## render deploy/spacegrid.yaml from the chart
	@$(MAKE) --no-print-directory chart ARGS=-update

kubernetes: image bin/linux-$(ARCH)/shop $(KUBE_TOOLS) ## run the chart on a real Kubernetes (needs root); PARTS=rolling,scale selects, FROM=REVISION is the chart to upgrade from
	bin/image -tag shop:$(VERSION) -out bin $(ARCH)=bin/linux-$(ARCH)/spacegrid,bin/linux-$(ARCH)/shop
	$(GO) test -tags proof -c -o bin/kubernetes.test ./internal/proof/kubernetes
	internal/proof/kubernetes/cluster $(KUBE_TOOLS) bin/kubernetes.test -test.v -kubernetes.parts "$(PARTS)" -kubernetes.from "$(FROM)" $(ARGS)

# Debian's packages are unpacked here, not installed.
bin/kubernetes:
	rm -rf $@ && mkdir -p $@/debian
	$(CONDA) "$(CURDIR)/$@/conda" kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 $(HELM_CONDA) etcd coredns && \
		(cd $@ && apt-get -qq download containerd crun libyajl2 containernetworking-plugins busybox-static && \
			for deb in *.deb; do dpkg -x $$deb debian && rm $$deb || exit; done) || { rm -rf $@; exit 1; }

# Always rebuilt: go build tracks what has changed.
cross = mkdir -p $(@D) && $(if $(PREBUILT),cp $(PREBUILT)/$(@F) $@,CGO_ENABLED=0 GOOS=linux GOARCH=$* $(GO) build -o $@ $1)
bin/linux-%/spacegrid: FORCE
	$(call cross,./cmd/spacegrid)
bin/linux-%/shop: FORCE
	$(call cross,./examples/shop)
bin/image: FORCE
	cd tools/dist && $(GO) build -o ../../$@ ./image
bin/nfpm: FORCE
	cd tools/dist && $(GO) build -o ../../$@ github.com/goreleaser/nfpm/v2/cmd/nfpm
