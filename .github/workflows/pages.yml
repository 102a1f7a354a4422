# Publishes the teaching site to GitHub Pages, with the manual below manual/. docs/learn/teaching.md explains the repository's settings.
name: Pages

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: pages
  cancel-in-progress: false

jobs:
  build:
    # A repository without Pages would fail on every push, so a push publishes only after the variable has been set.
    if: github.event_name == 'workflow_dispatch' || vars.PUBLISH_SITE == 'true'
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/setup-node@v6
        with:
          node-version: "22"
      - run: make docs SITE_URL=../
      - name: Build the site
        env:
          LESSONS: ${{ vars.LESSONS_FOLDER }}
        run: .venv/bin/raftkafka site --output site --manual build/manual ${LESSONS:+--lessons "$LESSONS"}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: site

  deploy:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
