---
namespace: millrace
name: cluster
version: 1.2.0
description: Installs and upgrades a secured Millrace cluster
readme: README.md
authors: [The Millrace authors]
license: [Apache-2.0]
tags: [database, infrastructure, linux]
repository: ""
