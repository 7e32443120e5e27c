apiVersion: v2
name: probity
description: Synthetic monitoring, SLO burn alerts and chaos testing in one closed loop
type: application
version: 0.8.0
appVersion: 0.8.0
