# The image of the Dockerfile beside this file, in Kubernetes: kubectl apply -f kubernetes.yaml
# One process is one ensemble, so `replicas` stays 1: its replicas are threads, and more pods would be other ensembles.
apiVersion: v1
kind: Service
metadata:
  name: threadkeeper
  labels: { app: threadkeeper }
spec:
  selector: { app: threadkeeper }
  ports:
    - { name: client-1, port: 2181, targetPort: client-1 }
    - { name: client-2, port: 2182, targetPort: client-2 }
    - { name: client-3, port: 2183, targetPort: client-3 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: threadkeeper
  labels: { app: threadkeeper }
spec:
  serviceName: threadkeeper
  replicas: 1
  selector:
    matchLabels: { app: threadkeeper }
  template:
    metadata:
      labels: { app: threadkeeper }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/path: /metrics }
    spec:
      # A stop takes up to a minute, and a backup's last moment 10 s more.
      terminationGracePeriodSeconds: 90
      # Otherwise the variables of services are added, whose names may be those of settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: threadkeeper
          image: shop:latest
          ports:
            - { name: client-1, containerPort: 2181 }
            - { name: client-2, containerPort: 2182 }
            - { name: client-3, containerPort: 2183 }
            - { name: admin, containerPort: 8080 }
          env:
            - { name: THREADKEEPER_HOST, value: 0.0.0.0 }
            - { name: THREADKEEPER_DATA_DIR, value: /data }
          # A long start, on much data or while a killed container's lock expires, is not a hanging one.
          startupProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 2
            failureThreshold: 150
          # Replicas that die or hang are replaced inside the process: only a process that stands still is restarted.
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # For a worker. If the pod serves web traffic, probe a route of your own: /readyz also fails for one failing generator.
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: "1", memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
