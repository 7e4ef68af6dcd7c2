# A CA for the chart that keeps its key. docs/operating/kubernetes.md explains it.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: tally-self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: tally-ca}
spec:
  isCA: true
  commonName: tally-ca
  secretName: tally-ca
  duration: 87600h # ten years
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: tally-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: tally-ca}
spec: {ca: {secretName: tally-ca}}
