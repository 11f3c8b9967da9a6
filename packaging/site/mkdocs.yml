# mkdocs build --strict -f packaging/site/mkdocs.yml
site_name: kbroker
site_description: A Kafka broker in Python, for development and CI
docs_dir: ../../docs
site_dir: ../../build/site
use_directory_urls: false # so that the built pages also open from a disk
hooks: [github_markdown.py, repository_links.py]
watch: [../../README.md, ../../CHANGELOG.md, ../../CONTRIBUTING.md]

# The site loads nothing from other hosts. Material would do that for fonts, for `repo_url`, and for
# Mermaid diagrams.
theme:
  name: material
  custom_dir: theme
  font: false
  icon:
    logo: material/swap-horizontal-bold
  features:
    [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
extra_css: [site.css]

plugins:
  - search:
      # Punctuation ends a word, but the dots inside a configuration key do not.
      separator: '[\s\-,:;=()\[\]"]+|\.(?!\w)'

markdown_extensions:
  - tables
  - pymdownx.highlight: { pygments_lang_class: true, line_spans: __line }
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # GitHub's anchors
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# repository_links.py shows the source files that pages link to under source/.
exclude_docs: |
  /examples/
  /guides/*.py
  /guides/drilled/
  __pycache__/
not_in_nav: /source/

nav:
  - Home: README.md
  - Tutorial:
      - A broker and a cluster: tour.md
      - A first test: first-test.md
      - A first bug: first-bug.md
      - Overview: repository/README.md
      - Choosing a broker: choosing.md
  - How-to:
      - Switching from Apache Kafka: switching.md
      - Give each test a broker:
          - Python: testing.md
          - Java and Spring Boot: java.md
          - Go: go.md
          - Node: node.md
          - Other languages: control.md
          - Writing records with schemas: schemas.md
          - Running in CI: ci.md
      - Find bugs:
          - Drills: drills.md
          - Drilling a database consumer, an API or Streams: drill-examples.md
          - Drilling a system of several services: systems.md
          - Failed tests: failed-tests.md
          - Injecting faults: faults.md
          - Checking your clients: checks.md
          - Chaos: chaos.md
          - Testing another broker: compat.md
      - Run a broker:
          - Installing: platforms.md
          - Replacing a Kafka image: image.md
          - Securing a broker: security.md
          - The web console: console.md
          - Moving topics: moving.md
          - Moving to Apache Kafka: outgrowing.md
          - Repairing a data directory: repairs.md
          - Troubleshooting: troubleshooting.md
  - Guides:
      - guides/high-availability.md
      - guides/nothing-lost.md
      - guides/nothing-twice.md
      - guides/order.md
      - guides/backlog.md
      - guides/why-fast.md
  - Mistakes:
      - What drills find: mistakes/services.md
      - Producers: mistakes/producers.md
      - Consumers and transactions: mistakes/consumers.md
  - Reference:
      - Command line: cli.md
      - Configuration: configuration.md
      - APIs: apis.md
      - Drills: drill-reference.md
      - Faults in drills: drill-faults.md
      - Differences: differences.md
      - Kafka releases: releases.md
      - Groups: groups.md
      - Schema registry: registry.md
      - Metrics: metrics.md
      - Durability: durability.md
      - What drills have found: found.md
      - Known bugs of clients: client-bugs.md
      - Benchmarks: benchmarks.md
      - Limits to expect: limits.md
      - Changelog: repository/CHANGELOG.md
  - Contributors:
      - Contributing: repository/CONTRIBUTING.md
      - Architecture: internals/architecture.md
      - Extending: internals/extending.md
      - Verification: internals/verification.md
      - The checker, chaos and drills: internals/checker.md
      - Details of compatibility: internals/fidelity.md
      - Syncs and recovery: internals/recovery.md
      - Details of reports and the console: internals/reports.md
      - The host process: internals/host.md
      - Packaging: internals/packaging.md
      - Running the benchmarks: repository/tests/bench/README.md
      - The compatibility suite: repository/compat/README.md
      - Tests with other software: repository/tests/interop/README.md
      - Faulty applications: repository/tests/interop/mistakes/README.md
