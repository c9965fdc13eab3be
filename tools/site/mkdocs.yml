# make site renders the manual with this. pages.py supplies the pages and the navigation.
site_name: Spacegrid
docs_dir: static
site_dir: ../../bin/site
hooks: [pages.py]
strict: true
use_directory_urls: false
validation:
  anchors: warn
  unrecognized_links: warn
not_in_nav: "*"
theme:
  name: material
  font: false # a web font would come from another host
  features: [navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
plugins:
  - search:
      separator: '[\s\-,:=()\[\]{}"`/$]+|\.(?!\d)' # also inside code, such as Config.Streams
extra_css: [site.css]
extra_javascript: [site.js]
markdown_extensions:
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors of GitHub
