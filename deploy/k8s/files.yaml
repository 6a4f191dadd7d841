# An idle pod for "kubectl cp" to and from a volume (docs/guides/kubernetes.md). Fill in the workers' image and the name of the claim.
# To write to a volume that has files, set runAsUser and runAsGroup to their owner.
apiVersion: v1
kind: Pod
metadata: {name: files}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    # A new volume belongs to root, and needs the next line. On any other, it would change the group and mode of every file.
    # fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: files
      image: IMAGE
      command: [sleep, 1d]
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {cpu: "1", memory: 512Mi}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: volume, mountPath: /volume}]
  volumes:
    - {name: volume, persistentVolumeClaim: {claimName: CLAIM}}
