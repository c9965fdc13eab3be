# Long runs of the connectors against real servers. proof.mk includes this file.
# Each connector has a target connectors-NAME, which it adds to the prerequisites of connectors.

.PHONY: connectors
connectors: ## run every connector against its real server, with members and servers killed
