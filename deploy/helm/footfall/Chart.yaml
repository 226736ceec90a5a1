apiVersion: v2
name: footfall
description: A live profile of every customer of a retailer
type: application
# A release sets both to its own version.
version: 0.0.0-dev
appVersion: 0.0.0-dev
# Older versions get no fixes any more.
kubeVersion: ">=1.30.0-0"
keywords: [retail, events, actors, inference]
