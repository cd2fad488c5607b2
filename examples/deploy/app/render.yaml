services:
  - type: web
    name: shop
    runtime: docker
    # A free service has no disk, and sleeps.
    plan: starter
    healthCheckPath: /health
    # With a disk, Render stops the old container before it starts the new one.
    disk:
      name: data
      mountPath: /data
      sizeGB: 1
    # Without a disk, add this. The default is 30.
    # maxShutdownDelaySeconds: 90
