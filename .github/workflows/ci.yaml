name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v7
    - uses: actions/setup-python@v7
    - run: make check types-darwin types-win32 docs
    - if: startsWith(github.ref, 'refs/tags/v')
      uses: actions/upload-pages-artifact@v4
      with:
        path: site/

  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v7
    - uses: actions/setup-python@v7
    # These run the quick and medium tests without the Makefile, which needs a POSIX system.
    - run: python -m pip install --constraint constraints.txt --editable ".[dev]"
    - run: python -m pytest -n auto -m "not long and not slow"
    - run: python -m pytest tests/platforms/installed/first_steps.py

  test-long:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
    - uses: actions/checkout@v7
    - uses: actions/setup-python@v7
    - run: make test-long test-mutants

  # Building runs code from many packages, so it must not have the permission to publish.
  build:
    if: startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v7
    - uses: actions/setup-python@v7
    - run: python -m pip install build twine
    - name: Make the README's links absolute, for the package index
      run: python -m scripts.absolute_links "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" "$GITHUB_REF_NAME"
    - run: python -m build
    - name: Check that the tag names the version
      run: test -e "dist/kube_actors-${GITHUB_REF_NAME#v}.tar.gz"
    - run: twine check --strict dist/*
    - uses: actions/upload-artifact@v7
      with:
        name: dist
        path: dist/
        if-no-files-found: error

  publish:
    needs: [check, test, test-long, build]
    runs-on: ubuntu-latest
    environment: pypi
    permissions:
      id-token: write # for PyPI's trusted publishing
    steps:
    - uses: actions/download-artifact@v8
      with:
        name: dist
        path: dist/
    - uses: pypa/gh-action-pypi-publish@release/v1

  publish-site:
    needs: publish
    runs-on: ubuntu-latest
    environment:
      name: github-pages
      url: ${{ steps.site.outputs.page_url }}
    permissions:
      id-token: write
      pages: write
    steps:
    - id: site
      uses: actions/deploy-pages@v4
