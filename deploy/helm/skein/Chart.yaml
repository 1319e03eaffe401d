apiVersion: v2
name: skein
description: The nodes of a Skein fleet. PostgreSQL and NATS are not included.
type: application
version: 0.8.0
kubeVersion: '>=1.27.0-0'
