site_name: kube-actors
site_description: A whole Kubernetes in one asyncio process
hooks: [scripts/site_files.py]
use_directory_urls: false

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, navigation.sections, search.highlight]

plugins:
- search
- mkdocstrings:
    handlers:
      python:
        options:
          docstring_style: null
          filters: []
          line_length: 82
          separate_signature: true
          show_bases: false
          show_if_no_docstring: true
          show_overloads: false
          show_root_heading: true
          show_signature_annotations: true
          show_source: false
          signature_crossrefs: true

markdown_extensions:
- pymdownx.highlight
- pymdownx.superfences
- tables
- toc:
    permalink: true

validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn

nav:
- Home: README.md
- Index: docs/README.md
- Tutorial: docs/start/tutorial.md
- Embed it in programs and tests:
  - Embedding: docs/start/embedding.md
  - Running an existing application: docs/guides/programs.md
  - Pods as coroutines: docs/guides/applications.md
  - The client: docs/start/client.md
  - Testing operators: docs/start/testing-operators.md
  - Custom resource classes: docs/guides/custom-resources.md
  - Writing controllers: docs/guides/writing-controllers.md
  - Faults and time: docs/guides/test-bench.md
  - Virtual time: docs/guides/virtual-time.md
  - Snapshots: docs/guides/snapshots.md
  - Writing webhooks: docs/guides/writing-webhooks.md
  - examples/cronjob/README.md
  - examples/controller/README.md
  - Testing services: docs/guides/testing-services.md
  - Testing webhooks: docs/guides/testing-webhooks.md
  - Scripted pods: docs/guides/scripted-pods.md
  - kube shake: docs/guides/shake.md
  - Running in CI: docs/guides/ci.md
- Use its API from any client:
  - The watch API: docs/start/watching.md
  - Replacing envtest: docs/start/envtest.md
  - Replacing kind: docs/start/kind.md
  - Authentication, authorization and audit: docs/guides/access.md
  - kube why: docs/guides/why.md
  - Dashboard: docs/guides/dashboard.md
  - Tracing: docs/guides/tracing.md
- Benchmark and simulate:
  - Scenarios: docs/guides/scenarios.md
  - Simulated nodes: docs/guides/simulated-nodes.md
  - Node autoscaler: docs/guides/node-autoscaler.md
  - Scheduler: docs/guides/scheduler.md
  - Benchmark your workload: docs/guides/benchmarking.md
  - Benchmarks: benchmarks/README.md
- Run real workloads:
  - Real nodes: docs/guides/real-nodes.md
  - Runtimes: docs/guides/runtimes.md
  - Images and registries: docs/guides/images.md
  - Reaching an app: docs/guides/reach.md
  - Joining machines: docs/guides/joining.md
  - The store: docs/guides/store.md
  - High availability: docs/guides/high-availability.md
- Reference:
  - Commands: docs/reference/commands.md
  - Python API:
    - Overview: docs/reference/python-api.md
    - docs/reference/api/cluster.md
    - docs/reference/api/client.md
    - docs/reference/api/operators.md
    - docs/reference/api/errors.md
    - docs/reference/api/testing.md
    - docs/reference/api/store.md
    - docs/reference/api/actors.md
    - docs/reference/api/scheduler.md
    - docs/reference/api/simulation.md
    - docs/reference/api/types.md
  - Scenario files: docs/reference/scenario-files.md
  - Status: docs/reference/status.md
  - Platforms: docs/reference/platforms.md
  - Compatibility: docs/reference/compatibility.md
  - Kubernetes versions: docs/reference/versions.md
  - Controllers: docs/reference/controllers.md
  - Networking: docs/reference/networking.md
- The project:
  - Security: SECURITY.md
  - Changelog: CHANGELOG.md
  - Contributing: CONTRIBUTING.md
- Design:
  - Architecture: ARCHITECTURE.md
  - Actors: docs/design/actors.md
  - Event loop: docs/design/event-loop.md
  - Store design: docs/design/store-design.md
  - Components: docs/design/components.md
  - kube shake design: docs/design/shake-design.md
  - Simulation testing: docs/design/simulation-testing.md
