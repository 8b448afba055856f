apiVersion: v2
name: pull-switch
version: 1.0.0
