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
    - uses: actions/checkout@v4
    - uses: actions/setup-python@v5
      with:
        python-version: "3.11"
    - run: make check docs

  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
        python: ["3.11", "3.14"]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v4
    - uses: actions/setup-python@v5
      with:
        python-version: ${{ matrix.python }}
    # These are the commands of `make test`, whose Makefile needs a POSIX system.
    - run: python -m pip install --constraint constraints.txt --editable ".[dev]"
    - run: python -m pytest -n auto -m "not long and not slow"

  publish:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: [check, test]
    runs-on: ubuntu-latest
    environment: pypi
    permissions:
      contents: read
      id-token: write # for PyPI's trusted publishing
    steps:
    - uses: actions/checkout@v4
    - uses: actions/setup-python@v5
      with:
        python-version: "3.11"
    - run: python -m pip install build twine
    - name: Make the README's links absolute, for the package index
      run: python -m scripts.absolute_links "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" "$GITHUB_REF_NAME"
    - run: python -m build
    - name: Check that the tag names the version
      run: test -e "dist/kube_actors-${GITHUB_REF_NAME#v}.tar.gz"
    - run: twine check --strict dist/*
    - uses: pypa/gh-action-pypi-publish@release/v1
