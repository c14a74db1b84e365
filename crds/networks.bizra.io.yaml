apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  name: networks.bizra.io
spec:
  group: bizra.io
  names:
    categories:
    - bizra
    kind: Network
    plural: networks
    shortNames:
    - bnet
    singular: network
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.validators.ready
      name: Validators
      type: integer
    - jsonPath: .status.height
      name: Height
      type: integer
    - jsonPath: .status.lag
      name: Lag
      type: integer
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A network of Byzantine-fault-tolerant validators.
        properties:
          spec:
            description: Desired state of a validator network.
            properties:
              acknowledgedJailings:
                description: Jailings that an administrator has investigated, by their `id` in `status.jailings`. The operator makes no automatic changes to validators until every jailing is listed here. Only an ID that appears in the status can be added.
                items:
                  maxLength: 84
                  pattern: ^[0-9a-f]{64}@[1-9][0-9]*$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              activity:
                default: Running
                description: Whether the network runs. `Hibernated` deletes the pods of all its nodes at once and keeps the volumes, keys and genesis.
                enum:
                - Running
                - Hibernated
                type: string
              admission:
                default: Approval
                description: How validators gain voting power. With `Approval`, owners with more than two thirds of the power must approve it, and the operator votes for every `Validator` of this network. With `Stake`, any account that reserves a stake can join, so a funded attacker can halt the chain. On a running chain, the operator votes for this value with the owner keys that it holds. See the `PolicyApplied` condition.
                enum:
                - Approval
                - Stake
                type: string
              affinity:
                description: Scheduling constraints, in addition to `hostSpread`.
                properties:
                  nodeAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            preference:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                              type: object
                            weight:
                              format: int32
                              maximum: 2147483647.0
                              minimum: -2147483648.0
                              type: integer
                          required:
                          - preference
                          - weight
                          type: object
                        maxItems: 64
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        properties:
                          nodeSelectorTerms:
                            items:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                              type: object
                            maxItems: 64
                            type: array
                        required:
                        - nodeSelectorTerms
                        type: object
                    type: object
                  podAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            maxLength: 1024
                                            type: string
                                          values:
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      maxProperties: 64
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            maxLength: 1024
                                            type: string
                                          values:
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      maxProperties: 64
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                topologyKey:
                                  maxLength: 1024
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              format: int32
                              maximum: 2147483647.0
                              minimum: -2147483648.0
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        maxItems: 64
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  maxProperties: 64
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                            mismatchLabelKeys:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  maxProperties: 64
                                  type: object
                              type: object
                            namespaces:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                            topologyKey:
                              maxLength: 1024
                              type: string
                          required:
                          - topologyKey
                          type: object
                        maxItems: 64
                        type: array
                    type: object
                  podAntiAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            maxLength: 1024
                                            type: string
                                          values:
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      maxProperties: 64
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            maxLength: 1024
                                            type: string
                                          values:
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      maxProperties: 64
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                topologyKey:
                                  maxLength: 1024
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              format: int32
                              maximum: 2147483647.0
                              minimum: -2147483648.0
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        maxItems: 64
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  maxProperties: 64
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                            mismatchLabelKeys:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        maxLength: 1024
                                        type: string
                                      values:
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  maxProperties: 64
                                  type: object
                              type: object
                            namespaces:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                            topologyKey:
                              maxLength: 1024
                              type: string
                          required:
                          - topologyKey
                          type: object
                        maxItems: 64
                        type: array
                    type: object
                type: object
              allowQuorumLossFor:
                description: A revision, as shown in `status.revision`, that may be rolled out even though restarting a node loses the quorum. No block is finalized during such a restart. Required if one validator holds at least a third of the voting power.
                maxLength: 64
                type: string
                x-kubernetes-validations:
                - message: not a valid revision; use the value of status.revision
                  rule: self.matches('^[0-9a-f]{16}$')
              archive:
                description: Makes a full node an archive, which keeps every block since the genesis. An archive replays the chain instead of starting from a snapshot, and the operator never resyncs it. Validators do not prune a block until an archive holds it. Not allowed on a Network, or together with `retention`.
                type: boolean
              backup:
                description: Writes a continuous backup of the chain to an object store. For a Network, the operator creates the `NodePool` `<network>-backup` for this. A node that validates never gets the setting.
                properties:
                  fullHistory:
                    description: Whether the backup node of a Network is an archive, so that a backup that is added later still begins with the first block.
                    type: boolean
                  ownerSeed:
                    default: Encrypted
                    description: How the seed of the owner keys is protected. A lost chain cannot be resumed without it. `Encrypted` adds it to the backup, encrypted to the chart's `ownerSeedRecipients`. `External` states that you back it up yourself.
                    enum:
                    - Encrypted
                    - External
                    type: string
                  secret:
                    description: Secret with the bucket's settings, such as `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_REGION`, `AWS_ENDPOINT_URL` and `ca.crt`.
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  serviceAccountName:
                    description: Service account of the backup node's pod, whose cloud identity supplies the credentials. Validators must not use the same account.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  url:
                    description: 'The bucket and an optional prefix: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`.'
                    maxLength: 512
                    pattern: ^(s3|gs|az)://[a-zA-Z0-9][-a-zA-Z0-9._]*(/[-a-zA-Z0-9._=]+)*/?$
                    type: string
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: a backup needs credentials; set backup.secret, or backup.serviceAccountName for a cloud identity
                  rule: has(self.secret) || has(self.serviceAccountName)
                - message: Azure needs the storage account's name; set backup.secret to a Secret with AZURE_STORAGE_ACCOUNT_NAME
                  rule: has(self.secret) || !self.url.startsWith('az://')
              canary:
                description: Full nodes that run a new image before any validator does. If unset, the validators are updated right away, one at a time.
                properties:
                  pool:
                    description: Name of the `NodePool` whose full nodes all receive the Network's image first. Other pools that do not set an image use the validators' image. Nodes of this pool that are validators wait like other validators.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  soakSeconds:
                    default: 600
                    description: Time in seconds for which every canary node must run the image, in sync and without a restart, before the first validator is updated.
                    format: int32
                    maximum: 2592000.0
                    minimum: 1.0
                    type: integer
                required:
                - pool
                type: object
              capacity:
                description: The ledger's capacity. If unset, the operator does not vote on it.
                properties:
                  assetCreators:
                    default: Anyone
                    description: Who may create assets.
                    enum:
                    - Anyone
                    - Owners
                    type: string
                  entriesMax:
                    default: 10000000
                    description: Number of entries at which the ledger is full.
                    format: int64
                    minimum: 1.0
                    type: integer
                  entryPrice:
                    default: '1'
                    description: Price of a new entry, in base units, as a decimal string.
                    maxLength: 18
                    minLength: 1
                    pattern: ^[1-9][0-9]*$
                    type: string
                type: object
              certificates:
                default:
                  authorityLifetimeSeconds: 315360000
                  nodeLifetimeSeconds: 7776000
                  rotation: 0
                description: Lifetimes of the network's certificates and certificate authorities (CAs).
                properties:
                  authorityLifetimeSeconds:
                    default: 315360000
                    description: Lifetime of a CA certificate, in seconds.
                    format: int32
                    maximum: 630720000.0
                    minimum: 360.0
                    type: integer
                  nodeLifetimeSeconds:
                    default: 7776000
                    description: Lifetime of a node certificate, in seconds.
                    format: int32
                    maximum: 31536000.0
                    minimum: 90.0
                    type: integer
                  rotation:
                    default: 0
                    description: Increase this number to rotate the CAs immediately.
                    format: int32
                    maximum: 2147483647.0
                    minimum: 0.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: a CA must outlive the certificates that it signs and its own rotation; set certificates.authorityLifetimeSeconds to at least four times certificates.nodeLifetimeSeconds
                  rule: self.authorityLifetimeSeconds >= 4 * self.nodeLifetimeSeconds
              chainId:
                description: Identifier of the chain, included in the signature of every transaction and vote. Immutable.
                maxLength: 32
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: a chain id may contain only a-z, 0-9 and '-', and must not start or end with '-'
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              deletionPolicy:
                default: Retain
                description: What happens to the volumes and the genesis when the Network is deleted. `Retain` keeps them, so that a new Network with the same name and chain ID resumes the chain. `Delete` removes them, and the chain is lost.
                enum:
                - Retain
                - Delete
                type: string
              gateway:
                description: A gateway between the client Service and the nodes that enforces authentication, rate limits and timeouts. If unset, clients connect directly to the nodes.
                properties:
                  authentication:
                    description: Token authentication of clients. If unset, requests are not authenticated and are rate-limited by client IP.
                    properties:
                      audienceClaim:
                        description: The claim that names the audience instead of `aud`, such as `client_id` for Amazon Cognito.
                        maxLength: 256
                        minLength: 1
                        type: string
                      audiences:
                        description: Accepted audiences. A token must name one of them in its `aud` claim, or in `audienceClaim`.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                      caSecret:
                        description: A Secret whose key `ca.crt` holds the CA of the server at `jwksUri`. If unset, the public CAs are trusted.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      issuer:
                        description: Issuer that a token must name in its `iss` claim.
                        maxLength: 512
                        minLength: 1
                        type: string
                      jwksUri:
                        description: 'URL of the issuer''s public keys: the `jwks_uri` of its discovery document. The gateway accepts a new key within one minute; issuers publish a key before they sign with it.'
                        maxLength: 512
                        pattern: ^https?://[a-zA-Z0-9]([-a-zA-Z0-9.]*[a-zA-Z0-9])?(:([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?(/[!-~]*)?$
                        type: string
                      publicExplorer:
                        default: false
                        description: Whether the explorer is available without a token. If true, the data that it shows is public, and its requests are rate-limited by client IP.
                        type: boolean
                      scopeClaims:
                        description: The claims that list a token's scopes. Defaults to `scope` and `scp`. Microsoft Entra ID uses `roles` for machine clients.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                      scopePrefix:
                        description: Text that precedes each scope name in a token, such as `bizra/` for Amazon Cognito.
                        maxLength: 256
                        minLength: 1
                        type: string
                    required:
                    - audiences
                    - issuer
                    - jwksUri
                    type: object
                  image:
                    default:
                      pullPolicy: IfNotPresent
                    description: Envoy image, version 1.40 or later. Defaults to the image that this operator was tested with.
                    properties:
                      digest:
                        description: Image digest, such as `sha256:…`. Mutually exclusive with `tag`.
                        maxLength: 135
                        pattern: ^sha(256:[0-9a-f]{64}|512:[0-9a-f]{128})$
                        type: string
                      pullPolicy:
                        default: IfNotPresent
                        description: When the kubelet pulls the image.
                        enum:
                        - Always
                        - IfNotPresent
                        - Never
                        type: string
                      repository:
                        description: Registry and repository, without tag.
                        maxLength: 255
                        minLength: 1
                        pattern: ^[a-zA-Z0-9][-a-zA-Z0-9._/:]*$
                        type: string
                      tag:
                        description: Image tag. Mutually exclusive with `digest`.
                        maxLength: 128
                        minLength: 1
                        pattern: ^[a-zA-Z0-9_][-a-zA-Z0-9._]*$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: specify the image by tag or by digest, not by both; remove image.tag to pin the digest
                      rule: '!(has(self.tag) && has(self.digest))'
                    - message: an image needs a version; set image.tag or image.digest in addition to image.repository
                      rule: '!(has(self.repository) && !has(self.tag) && !has(self.digest))'
                  maxReplicas:
                    description: Maximum number of replicas. A `HorizontalPodAutoscaler` scales the gateway by CPU usage. Defaults to `replicas`.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    type: integer
                  nodeSelector:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                      x-kubernetes-validations:
                      - message: not a valid label value; use at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                        rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$')
                    description: 'Labels that a host (Kubernetes node) must have to run the pods, in addition to `kubernetes.io/os: linux`.'
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use an optional prefix such as example.com/, followed by at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                      rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  rateLimit:
                    default:
                      image:
                        pullPolicy: IfNotPresent
                      redisImage:
                        pullPolicy: IfNotPresent
                      requestsPerMinute: 1000
                    description: Request limit per client.
                    properties:
                      image:
                        default:
                          pullPolicy: IfNotPresent
                        description: Image of Envoy's rate-limit service.
                        properties:
                          digest:
                            description: Image digest, such as `sha256:…`. Mutually exclusive with `tag`.
                            maxLength: 135
                            pattern: ^sha(256:[0-9a-f]{64}|512:[0-9a-f]{128})$
                            type: string
                          pullPolicy:
                            default: IfNotPresent
                            description: When the kubelet pulls the image.
                            enum:
                            - Always
                            - IfNotPresent
                            - Never
                            type: string
                          repository:
                            description: Registry and repository, without tag.
                            maxLength: 255
                            minLength: 1
                            pattern: ^[a-zA-Z0-9][-a-zA-Z0-9._/:]*$
                            type: string
                          tag:
                            description: Image tag. Mutually exclusive with `digest`.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[a-zA-Z0-9_][-a-zA-Z0-9._]*$
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: specify the image by tag or by digest, not by both; remove image.tag to pin the digest
                          rule: '!(has(self.tag) && has(self.digest))'
                        - message: an image needs a version; set image.tag or image.digest in addition to image.repository
                          rule: '!(has(self.repository) && !has(self.tag) && !has(self.digest))'
                      redisAddress:
                        description: Host and port of the Redis server that stores the counters. If unset, the operator deploys one.
                        maxLength: 259
                        pattern: ^[a-zA-Z0-9]([-a-zA-Z0-9.]*[a-zA-Z0-9])?:([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$
                        type: string
                      redisImage:
                        default:
                          pullPolicy: IfNotPresent
                        description: Image of the Redis server that the operator deploys.
                        properties:
                          digest:
                            description: Image digest, such as `sha256:…`. Mutually exclusive with `tag`.
                            maxLength: 135
                            pattern: ^sha(256:[0-9a-f]{64}|512:[0-9a-f]{128})$
                            type: string
                          pullPolicy:
                            default: IfNotPresent
                            description: When the kubelet pulls the image.
                            enum:
                            - Always
                            - IfNotPresent
                            - Never
                            type: string
                          repository:
                            description: Registry and repository, without tag.
                            maxLength: 255
                            minLength: 1
                            pattern: ^[a-zA-Z0-9][-a-zA-Z0-9._/:]*$
                            type: string
                          tag:
                            description: Image tag. Mutually exclusive with `digest`.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[a-zA-Z0-9_][-a-zA-Z0-9._]*$
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: specify the image by tag or by digest, not by both; remove image.tag to pin the digest
                          rule: '!(has(self.tag) && has(self.digest))'
                        - message: an image needs a version; set image.tag or image.digest in addition to image.repository
                          rule: '!(has(self.repository) && !has(self.tag) && !has(self.digest))'
                      redisPasswordSecret:
                        description: A Secret whose key `password` holds the password for `redisAddress`, or `user:password` for a named user.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      redisTls:
                        description: If set, even to `{}`, connections to `redisAddress` use TLS.
                        properties:
                          caSecret:
                            description: A Secret whose key `ca.crt` holds a CA to trust in addition to the public ones.
                            properties:
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        type: object
                      requestsPerMinute:
                        default: 1000
                        description: Maximum requests per minute for each user, or for each client IP if requests are not authenticated.
                        format: int32
                        maximum: 100000000.0
                        minimum: 1.0
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: redisPasswordSecret and redisTls apply only to an external server; set redisAddress, or remove them
                      rule: has(self.redisAddress) || !(has(self.redisPasswordSecret) || has(self.redisTls))
                  replicas:
                    default: 2
                    description: Number of gateway replicas, or the minimum number if `maxReplicas` is higher.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    type: integer
                  resources:
                    description: Compute resources of each gateway replica. A missing request defaults to the limit, or else to 250m of CPU and 256Mi of memory. If the whole field is unset, memory is also limited to 256Mi.
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              maxLength: 1024
                              type: string
                            request:
                              maxLength: 1024
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 64
                        type: array
                      limits:
                        additionalProperties:
                          maxLength: 32
                          x-kubernetes-int-or-string: true
                        maxProperties: 64
                        type: object
                      requests:
                        additionalProperties:
                          maxLength: 32
                          x-kubernetes-int-or-string: true
                        maxProperties: 64
                        type: object
                    type: object
                  serviceAccountName:
                    description: Service account of the pods, in the same namespace. Its token is not mounted. Defaults to `default`.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  tls:
                    description: TLS certificate of the gateway. If unset, the gateway serves plaintext.
                    properties:
                      secret:
                        description: A Secret of type `kubernetes.io/tls` in the same namespace. A renewed certificate is loaded without a restart.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - secret
                    type: object
                  tolerations:
                    description: Taints that the pods tolerate.
                    items:
                      properties:
                        effect:
                          maxLength: 1024
                          type: string
                        key:
                          maxLength: 1024
                          type: string
                        operator:
                          maxLength: 1024
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          maxLength: 1024
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                  trustedProxies:
                    default: 0
                    description: Number of trusted proxies between clients and the gateway that set `X-Forwarded-For`, such as a layer 7 load balancer. The client IP is the address that the outermost of these proxies saw.
                    format: int32
                    maximum: 16.0
                    minimum: 0.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: gateway.maxReplicas is less than gateway.replicas; raise it, or omit it for a fixed number of replicas
                  rule: '!has(self.maxReplicas) || self.maxReplicas >= self.replicas'
              genesis:
                default:
                  spareValidators: 16
                description: Initial state of the chain, apart from the validators. Immutable.
                properties:
                  accounts:
                    description: Accounts that are funded at height 0.
                    items:
                      description: An account that is funded at height 0.
                      properties:
                        address:
                          description: 'Address of the account: `bizra1…`, or 64 lowercase hex digits.'
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - message: an address must be `bizra1` and 58 more characters, or 64 lowercase hex digits
                            rule: self.matches('^([0-9a-f]{64}|bizra1[02-9ac-hj-np-z]{58})$')
                        balance:
                          description: 'Balance in base units: a decimal number of at most 18 digits, as a string.'
                          maxLength: 18
                          type: string
                          x-kubernetes-validations:
                          - message: a balance must be a whole number of base units in quotes, such as "1000"
                            rule: self.matches('^(0|[1-9][0-9]*)$')
                      required:
                      - address
                      - balance
                      type: object
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - address
                    x-kubernetes-list-type: map
                  external:
                    description: If true, the operator creates no genesis. It offers this Network's validators and accounts for a genesis ceremony, and waits for `kubectl bizra join`. Requires `spec.peering`.
                    type: boolean
                  parameters:
                    description: 'Ledger parameters at height 0. Owners with more than two thirds of the voting power can change them on the chain, except for the era length. If unset, a new chain has `epochBlocks: 10240` and `unbondingEpochs: 1024`, which give light clients a trust period of three days. If you set any parameter, set these two as well.'
                    properties:
                      epochBlocks:
                        default: 4096
                        description: Length of an era in blocks, which is the longest that an epoch lasts. A validator change ends an epoch early. An idle chain produces one block per second.
                        format: int32
                        maximum: 1048576.0
                        minimum: 32.0
                        multipleOf: 16.0
                        type: integer
                      slashPerMille:
                        default: 50
                        description: Share of its stake, in thousandths, that a validator loses for signing two conflicting votes.
                        format: int32
                        maximum: 1000.0
                        minimum: 0.0
                        type: integer
                      stakePerPower:
                        default: 1000
                        description: Base units of stake per unit of voting power. Each genesis validator starts with the stake for one unit.
                        format: int64
                        maximum: 1000000000000000.0
                        minimum: 1.0
                        type: integer
                      unbondingEpochs:
                        default: 64
                        description: Number of eras between the release of stake and its payout. Evidence is accepted for the same period.
                        format: int32
                        maximum: 1024.0
                        minimum: 1.0
                        type: integer
                    type: object
                  spareValidators:
                    default: 16
                    description: Number of extra owner accounts, each funded with the stake for one validator, for validators that are added later through `spec.validators`. The operator manages their keys, as it does for the owners of the genesis validators. These accounts also pay when one of those owners is short of funds, as after a slashing.
                    format: int32
                    maximum: 96.0
                    minimum: 0.0
                    type: integer
                type: object
              genesisHash:
                description: Declares that the chain already exists. The operator then never creates a genesis, so applying this Network to an empty cluster cannot start a new chain with the same ID. Copy the value from `status.genesisHash`. Once it is set, it can change only to that value.
                maxLength: 64
                pattern: ^[0-9a-f]{64}$
                type: string
              hostGraceSeconds:
                description: Time in seconds after which a validator or the backup node on a lost, cordoned or full host is replaced. Set it above the duration of host maintenance. The operator writes it to the Network's own Validators and to the pool of its backup node. If unset, they start with 300, and each Validator keeps the value that it has.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                type: integer
                x-kubernetes-validations:
                - message: a shorter grace period would treat brief outages as a lost host; set spec.hostGraceSeconds to 10 or more
                  rule: self >= 10
                - message: set spec.hostGraceSeconds to 604800 (one week) or less
                  rule: self <= 604800
              hostSpread:
                default: Required
                description: Whether two validators, or two full nodes, of a network may share a host (Kubernetes node). With `Required` they never do, and a pod stays `Pending` if no host is free. With `Preferred` they do only if no other host is available; losing one host may then halt the chain.
                enum:
                - Required
                - Preferred
                type: string
              image:
                default:
                  pullPolicy: IfNotPresent
                description: Container image of the node. Defaults to the image that the network's nodes were first created with, which was the operator's default at that time.
                properties:
                  digest:
                    description: Image digest, such as `sha256:…`. Mutually exclusive with `tag`.
                    maxLength: 135
                    pattern: ^sha(256:[0-9a-f]{64}|512:[0-9a-f]{128})$
                    type: string
                  pullPolicy:
                    default: IfNotPresent
                    description: When the kubelet pulls the image.
                    enum:
                    - Always
                    - IfNotPresent
                    - Never
                    type: string
                  repository:
                    description: Registry and repository, without tag.
                    maxLength: 255
                    minLength: 1
                    pattern: ^[a-zA-Z0-9][-a-zA-Z0-9._/:]*$
                    type: string
                  tag:
                    description: Image tag. Mutually exclusive with `digest`.
                    maxLength: 128
                    minLength: 1
                    pattern: ^[a-zA-Z0-9_][-a-zA-Z0-9._]*$
                    type: string
                type: object
                x-kubernetes-validations:
                - message: specify the image by tag or by digest, not by both; remove image.tag to pin the digest
                  rule: '!(has(self.tag) && has(self.digest))'
                - message: an image needs a version; set image.tag or image.digest in addition to image.repository
                  rule: '!(has(self.repository) && !has(self.tag) && !has(self.digest))'
              imagePullSecrets:
                description: Secrets with registry credentials, in the same namespace.
                items:
                  description: A Secret in the same namespace.
                  properties:
                    name:
                      description: Name of the Secret.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 10
                type: array
              inheritedMetadata:
                description: Labels and annotations for every object that the operator creates for this network, except Secrets. An object's own keys take precedence. A change restarts no node, but replaces the pods of the gateway and the projections.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: Annotations to add.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: annotations under bizra.io/ are set by the operator; choose another prefix
                      rule: self.all(key, !key.startsWith('bizra.io/'))
                    - message: a key is not valid; use an optional prefix such as example.com/, followed by at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                      rule: self.all(key, key.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  labels:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                      x-kubernetes-validations:
                      - message: not a valid label value; use at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                        rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$')
                    description: Labels to add.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: labels under bizra.io/, and name, instance, component and managed-by under app.kubernetes.io/, are set by the operator; choose another prefix or name
                      rule: self.all(key, !key.startsWith('bizra.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                    - message: a key is not valid; use an optional prefix such as example.com/, followed by at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                      rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                type: object
              log:
                description: Log filter of the node, such as `info` or `info,bizra_node::p2p=debug`. Defaults to `info`.
                maxLength: 512
                minLength: 1
                type: string
              members:
                description: Owners in other clusters. The operator votes for their power limits, and the validators admit their nodes. Removing an entry changes no limit; to expel a member, set its `powerMax` to 0 first.
                items:
                  description: An owner in another cluster or organization.
                  properties:
                    owner:
                      description: 'Address of the owner: `bizra1…`, or 64 lowercase hex digits.'
                      maxLength: 64
                      pattern: ^([0-9a-f]{64}|bizra1[02-9ac-hj-np-z]{58})$
                      type: string
                    powerMax:
                      description: The most voting power that the owner's validator may have. With 0, its nodes may only follow the chain.
                      format: int64
                      minimum: 0.0
                      type: integer
                  required:
                  - owner
                  - powerMax
                  type: object
                maxItems: 128
                type: array
                x-kubernetes-list-map-keys:
                - owner
                x-kubernetes-list-type: map
              minimumFee:
                description: Lowest fee that a transaction must pay, in base units, as a decimal string of at most 18 digits. The validator operations and votes of members and approved owners are exempt. It takes effect in the same way as `admission`. If unset, a new chain gets a minimum fee of 1, and a running chain keeps the one that it has.
                maxLength: 18
                minLength: 1
                pattern: ^(0|[1-9][0-9]*)$
                type: string
              networkPolicy:
                default:
                  mode: DefaultDeny
                description: Restricts access to the nodes over the pod network.
                properties:
                  clients:
                    description: '`NetworkPolicy` peers that may use the gRPC and HTTP client ports. If unset, a `NodePort` or `LoadBalancer` Service admits every source, and any other Service admits the pods of this namespace. An empty list admits no clients.'
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              maxLength: 1024
                              type: string
                            except:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 1024
                                    type: string
                                  operator:
                                    maxLength: 1024
                                    type: string
                                  values:
                                    items:
                                      maxLength: 1024
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 64
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 1024
                                type: string
                              maxProperties: 64
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 1024
                                    type: string
                                  operator:
                                    maxLength: 1024
                                    type: string
                                  values:
                                    items:
                                      maxLength: 1024
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 64
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 1024
                                type: string
                              maxProperties: 64
                              type: object
                          type: object
                      type: object
                    maxItems: 16
                    type: array
                  mode:
                    default: DefaultDeny
                    description: Whether the operator creates a `NetworkPolicy` that allows only the traffic listed here.
                    enum:
                    - DefaultDeny
                    - Disabled
                    type: string
                  monitoring:
                    description: '`NetworkPolicy` peers that may read the metrics. Defaults to pods with the label `app.kubernetes.io/name: prometheus` in this namespace, in the namespace `monitoring`, and in namespaces with the label `bizra.io/monitoring: "true"`. An empty list admits no peers. Kubelet probes are always allowed.'
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              maxLength: 1024
                              type: string
                            except:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 1024
                                    type: string
                                  operator:
                                    maxLength: 1024
                                    type: string
                                  values:
                                    items:
                                      maxLength: 1024
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 64
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 1024
                                type: string
                              maxProperties: 64
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 1024
                                    type: string
                                  operator:
                                    maxLength: 1024
                                    type: string
                                  values:
                                    items:
                                      maxLength: 1024
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 64
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 1024
                                type: string
                              maxProperties: 64
                              type: object
                          type: object
                      type: object
                    maxItems: 16
                    type: array
                  traces:
                    description: '`NetworkPolicy` peers to which the nodes may send traces, on the port of `tracesEndpoint`. If unset, the peers are the namespace of the Service that `tracesEndpoint` names, or its IP address and all pods. For an external host name, they are all addresses. An empty list allows no traces.'
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              maxLength: 1024
                              type: string
                            except:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 1024
                                    type: string
                                  operator:
                                    maxLength: 1024
                                    type: string
                                  values:
                                    items:
                                      maxLength: 1024
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 64
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 1024
                                type: string
                              maxProperties: 64
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 1024
                                    type: string
                                  operator:
                                    maxLength: 1024
                                    type: string
                                  values:
                                    items:
                                      maxLength: 1024
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 64
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 1024
                                type: string
                              maxProperties: 64
                              type: object
                          type: object
                      type: object
                    maxItems: 16
                    type: array
                type: object
              nodeSelector:
                additionalProperties:
                  maxLength: 1024
                  type: string
                  x-kubernetes-validations:
                  - message: not a valid label value; use at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                    rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$')
                description: Labels that a host (Kubernetes node) must have to run the pod.
                maxProperties: 32
                type: object
                x-kubernetes-validations:
                - message: a key is not valid; use an optional prefix such as example.com/, followed by at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                  rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
              peering:
                description: Connects the validators to those of other clusters. If unset, the chain is confined to this Network, and no port is opened for other clusters. Setting or removing it restarts the nodes one at a time.
                properties:
                  advertiseAddress:
                    description: The `host:port` at which other clusters reach a validator. `{node}` stands for the node after which the Service is named, even after a replacement, and `{port}` for the Service's port or node port. Defaults to the address of the load balancer, of the pod's host, or of the Service.
                    maxLength: 180
                    pattern: ^(([-.A-Za-z0-9]|\{node\})+|\[[0-9A-Fa-f:]+\]):([1-9][0-9]{0,4}|\{port\})$
                    type: string
                  allowedCIDRs:
                    description: The default of `ingressCIDRs` and `egressCIDRs`. If unset, a direction without its own list allows all addresses.
                    items:
                      maxLength: 49
                      pattern: ^[0-9A-Fa-f.:]+/[0-9]{1,3}$
                      type: string
                    maxItems: 64
                    type: array
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: Annotations of the Services, for load balancers. A value may contain `{node}`, as in `advertiseAddress`.
                    maxProperties: 32
                    type: object
                  egressCIDRs:
                    description: 'CIDR ranges to which the nodes may connect: the addresses that the other members advertise. Defaults to `allowedCIDRs`.'
                    items:
                      maxLength: 49
                      pattern: ^[0-9A-Fa-f.:]+/[0-9]{1,3}$
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                  externalTrafficPolicy:
                    description: How external traffic is routed.
                    enum:
                    - Cluster
                    - Local
                    type: string
                  ingressCIDRs:
                    description: 'CIDR ranges from which the network policy admits peering connections: the other members'' outbound addresses, or those of your proxy. Defaults to `allowedCIDRs`.'
                    items:
                      maxLength: 49
                      pattern: ^[0-9A-Fa-f.:]+/[0-9]{1,3}$
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                  limits:
                    description: Traffic limits of the peering port. A change restarts no pod.
                    properties:
                      owners:
                        additionalProperties:
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        description: Serving rates of individual owners in MiB/s, by address. Each must be at least 1.
                        maxProperties: 128
                        type: object
                      proxyCIDRs:
                        description: CIDR ranges of load balancers that replace their clients' addresses. A connection from these ranges must begin with a PROXY protocol header, and counts against the handshake limits of the client that the header names.
                        items:
                          maxLength: 49
                          pattern: ^[0-9A-Fa-f.:]+/[0-9]{1,3}$
                          type: string
                        maxItems: 64
                        type: array
                      servingMebibytesPerSecond:
                        description: The rate at which each validator serves blocks, batches and snapshots to all nodes of one other owner, in MiB/s. Defaults to 16.
                        format: int32
                        maximum: 1024.0
                        minimum: 1.0
                        type: integer
                    type: object
                  loadBalancerClass:
                    description: Load balancer implementation. Defaults to the cluster's default implementation. It cannot change while the Services exist.
                    maxLength: 316
                    minLength: 1
                    type: string
                  loadBalancerSourceRanges:
                    description: CIDR ranges that the load balancers admit. Defaults to `ingressCIDRs`.
                    items:
                      maxLength: 49
                      pattern: ^[0-9A-Fa-f.:]+/[0-9]{1,3}$
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                  seeds:
                    description: '`host:port` addresses of other members'' validators, from which the nodes learn all other addresses. One is enough.'
                    items:
                      maxLength: 255
                      pattern: ^([-.A-Za-z0-9]+|\[[0-9A-Fa-f:]+\]):[1-9][0-9]{0,4}$
                      type: string
                    maxItems: 16
                    type: array
                  type:
                    default: LoadBalancer
                    description: How each validator's Service, `<node>-peering`, is published. A load balancer must pass TCP through.
                    enum:
                    - LoadBalancer
                    - NodePort
                    - External
                    type: string
                type: object
                x-kubernetes-validations:
                - message: loadBalancerClass and loadBalancerSourceRanges need the type LoadBalancer; remove them, and restrict callers with ingressCIDRs
                  rule: self.type == 'LoadBalancer' || !(has(self.loadBalancerClass) || has(self.loadBalancerSourceRanges))
                - message: externalTrafficPolicy needs the type LoadBalancer or NodePort; remove it
                  rule: self.type != 'External' || !has(self.externalTrafficPolicy)
              pod:
                default: {}
                description: Labels and annotations added to the pod.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: Annotations to add.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: annotations under bizra.io/ are set by the operator; choose another prefix
                      rule: self.all(key, !key.startsWith('bizra.io/'))
                    - message: a key is not valid; use an optional prefix such as example.com/, followed by at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                      rule: self.all(key, key.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  labels:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                      x-kubernetes-validations:
                      - message: not a valid label value; use at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                        rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$')
                    description: Labels to add.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: labels under bizra.io/, and name, instance, component and managed-by under app.kubernetes.io/, are set by the operator; choose another prefix or name
                      rule: self.all(key, !key.startsWith('bizra.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                    - message: a key is not valid; use an optional prefix such as example.com/, followed by at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                      rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                type: object
              priorityClassName:
                description: Priority class of the pod. Voting nodes should have one, so that they are not preempted.
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                type: string
              progressDeadlineSeconds:
                default: 600
                description: Time in seconds after which a wait or retry without progress is reported as `Stalled`. It also applies to the network's nodes, pools and Validators. The operator keeps trying after the deadline.
                format: int32
                maximum: 86400.0
                minimum: 5.0
                type: integer
              projections:
                description: Projections, which keep external databases (read models) up to date with the chain. They read from full nodes, so the network needs a `NodePool`.
                items:
                  description: 'A projection: a process that reads from full nodes and keeps an external database up to date with the chain.'
                  properties:
                    bootstrapServers:
                      description: The Kafka brokers, as `host:port,host:port`. If set, `secret` may be the Secret of a Strimzi `KafkaUser`.
                      maxLength: 2048
                      minLength: 1
                      pattern: ^[-._:/,\[\]a-zA-Z0-9]+$
                      type: string
                    caSecret:
                      description: A Secret whose key `ca.crt` holds the CA of the database. It is used instead of the `ca.crt` in `secret`.
                      properties:
                        name:
                          description: Name of the Secret.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          type: string
                      required:
                      - name
                      type: object
                    certificateSecret:
                      description: A Secret of type `kubernetes.io/tls` with the client certificate, for a database that requires mutual TLS.
                      properties:
                        name:
                          description: Name of the Secret.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          type: string
                      required:
                      - name
                      type: object
                    keepGib:
                      default: 50
                      description: Size limit of the transactions in PostgreSQL, in GiB. Above it, the oldest transactions are deleted; 0 disables the limit. Kafka retains events for seven days.
                      format: int32
                      maximum: 1000000.0
                      minimum: 0.0
                      type: integer
                    name:
                      description: Name of the projection, unique within the network.
                      maxLength: 24
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    nodeSelector:
                      additionalProperties:
                        maxLength: 1024
                        type: string
                        x-kubernetes-validations:
                        - message: not a valid label value; use at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                          rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$')
                      description: 'Labels that a host (Kubernetes node) must have to run the pods, in addition to `kubernetes.io/os: linux`.'
                      maxProperties: 32
                      type: object
                      x-kubernetes-validations:
                      - message: a key is not valid; use an optional prefix such as example.com/, followed by at most 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit
                        rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    resources:
                      description: Compute resources. A missing request defaults to the limit, or else to 100m of CPU and 256Mi of memory. If the whole field is unset, memory is also limited to 256Mi.
                      properties:
                        claims:
                          items:
                            properties:
                              name:
                                maxLength: 1024
                                type: string
                              request:
                                maxLength: 1024
                                type: string
                            required:
                            - name
                            type: object
                          maxItems: 64
                          type: array
                        limits:
                          additionalProperties:
                            maxLength: 32
                            x-kubernetes-int-or-string: true
                          maxProperties: 64
                          type: object
                        requests:
                          additionalProperties:
                            maxLength: 32
                            x-kubernetes-int-or-string: true
                          maxProperties: 64
                          type: object
                      type: object
                    secret:
                      description: A Secret in the same namespace with the address and credentials of the database. The key `url` holds a URL such as `postgres://user:password@host/database?sslmode=verify-full`. For Kafka, the key `client.properties` holds the client settings instead, unless `bootstrapServers` is set. The optional key `ca.crt` holds a CA to trust in addition to the public ones.
                      properties:
                        name:
                          description: Name of the Secret.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          type: string
                      required:
                      - name
                      type: object
                    serviceAccountName:
                      description: Service account of the pods, in the same namespace. Its token is not mounted. Defaults to `default`.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                    sink:
                      description: Type of the database.
                      enum:
                      - PostgreSQL
                      - Kafka
                      - Cassandra
                      - MongoDB
                      - Redis
                      type: string
                    tolerations:
                      description: Taints that the pods tolerate.
                      items:
                        properties:
                          effect:
                            maxLength: 1024
                            type: string
                          key:
                            maxLength: 1024
                            type: string
                          operator:
                            maxLength: 1024
                            type: string
                          tolerationSeconds:
                            format: int64
                            type: integer
                          value:
                            maxLength: 1024
                            type: string
                        type: object
                      maxItems: 32
                      type: array
                    urlKey:
                      description: The key of `secret` that holds the URL. Defaults to `url`. The Secrets of `CloudNativePG` have the key `uri`.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[-._a-zA-Z0-9]+$
                      type: string
                  required:
                  - name
                  - secret
                  - sink
                  type: object
                  x-kubernetes-validations:
                  - message: bootstrapServers applies only to Kafka, and urlKey only to the other sinks; remove the field
                    rule: 'self.sink == ''Kafka'' ? !has(self.urlKey) : !has(self.bootstrapServers)'
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              protocolVersionLimit:
                description: Highest protocol version that the nodes vote to activate. Set it to the chain's current version before you change the image, to keep a rollback possible, and remove it to complete the upgrade. It never lowers the chain's version.
                format: int32
                maximum: 2147483647.0
                minimum: 1.0
                type: integer
              reconciliation:
                default: Active
                description: Whether the operator reconciles this network. If `Paused`, the operator makes no changes to the network or the nodes that it controls, but still updates their status.
                enum:
                - Active
                - Paused
                type: string
              resources:
                description: Compute resources. The memory request and limit are always equal. Defaults to 1Gi of memory and 250m of CPU.
                properties:
                  claims:
                    items:
                      properties:
                        name:
                          maxLength: 1024
                          type: string
                        request:
                          maxLength: 1024
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 64
                    type: array
                  limits:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    maxProperties: 64
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    maxProperties: 64
                    type: object
                type: object
                x-kubernetes-validations:
                - message: the memory request and limit of a node must be equal, so that it is not evicted under memory pressure; set only one of them
                  rule: '!has(self.requests) || !has(self.limits) || !(''memory'' in self.requests) || !(''memory'' in self.limits) || quantity(string(self.requests[''memory''])).compareTo(quantity(string(self.limits[''memory'']))) == 0'
                - message: resource claims are not supported; remove resources.claims
                  rule: '!has(self.claims) || size(self.claims) == 0'
              restarts:
                description: Names of `ConfigMap` objects, oldest first, that hold the documents with which the owners restarted the chain, under the key `restart.json`. A new pod applies them before its node starts. Without them, a node with an empty volume cannot join the chain.
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                  type: string
                maxItems: 16
                type: array
              restore:
                description: Gives a full node with an empty volume the chain from a backup, instead of from its peers. Not allowed in a Network, and a node that validates never gets the setting.
                properties:
                  from:
                    description: Where a restore begins.
                    enum:
                    - Snapshot
                    - Genesis
                    type: string
                  secret:
                    description: Secret with the bucket's settings. Read access is enough, and only the init container gets it.
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  serviceAccountName:
                    description: Service account of the pod, whose cloud identity supplies the credentials.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  url:
                    description: The backup, as in `backup.url`.
                    maxLength: 512
                    pattern: ^(s3|gs|az)://[a-zA-Z0-9][-a-zA-Z0-9._]*(/[-a-zA-Z0-9._=]+)*/?$
                    type: string
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: a restore needs credentials; set restore.secret, or restore.serviceAccountName for a cloud identity
                  rule: has(self.secret) || has(self.serviceAccountName)
                - message: Azure needs the storage account's name; set restore.secret to a Secret with AZURE_STORAGE_ACCOUNT_NAME
                  rule: has(self.secret) || !self.url.startsWith('az://')
              retention:
                description: How much block history the node keeps. If unset, the node keeps all blocks, and its disk usage grows with the chain.
                properties:
                  blocks:
                    description: 'Number of blocks below the latest block that remain available. At least three eras are always kept. Balances and all other current state are never pruned. To keep the full history, also create a `NodePool` with `archive: true`.'
                    format: int64
                    maximum: 1000000000000.0
                    minimum: 1.0
                    type: integer
                  fit:
                    description: 'Instead of `blocks`: keeps as many blocks as fit on the volume, together with their receipts, events and indexes, and the snapshots.'
                    type: boolean
                type: object
                x-kubernetes-validations:
                - message: 'set either retention.blocks or retention.fit: true; to switch, set the other one to null'
                  rule: has(self.blocks) != (has(self.fit) && self.fit)
              service:
                default:
                  backends: AllNodes
                  type: ClusterIP
                description: The Service for clients, `<network>-api`.
                properties:
                  allowedOrigins:
                    description: Origins from which browsers may call the REST API (CORS), such as `https://wallet.example`, or `*` for all. A change restarts the nodes one at a time. Node versions that do not support this setting fail to start.
                    items:
                      maxLength: 262
                      pattern: ^(\*|https?://[!-.0-~]+)$
                      type: string
                    maxItems: 16
                    type: array
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: Annotations of the Service, for load balancers.
                    maxProperties: 32
                    type: object
                  backends:
                    default: AllNodes
                    description: 'Nodes behind the Service: all ready nodes (`AllNodes`), or only those of `NodePool` objects (`FullNodes`). Full nodes forward transactions to validators if they run at least the operator''s version.'
                    enum:
                    - AllNodes
                    - FullNodes
                    type: string
                  externalTrafficPolicy:
                    description: How external traffic is routed.
                    enum:
                    - Cluster
                    - Local
                    type: string
                  ipFamilyPolicy:
                    description: IP families of a Service.
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    type: string
                  loadBalancerClass:
                    description: Load balancer implementation for a Service of type `LoadBalancer`. Defaults to the cluster's default implementation. It cannot change while the Service exists.
                    maxLength: 316
                    minLength: 1
                    type: string
                  loadBalancerSourceRanges:
                    description: Client CIDR ranges that the load balancer admits, such as `203.0.113.0/24`. If unset, all addresses are admitted.
                    items:
                      maxLength: 49
                      type: string
                    maxItems: 64
                    type: array
                  type:
                    default: ClusterIP
                    description: Type of the Service.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              serviceAccountName:
                description: Service account of the pod, in the same namespace. Its token is not mounted. Defaults to `default`.
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                type: string
              storage:
                default:
                  size: 10Gi
                description: The node's volume, which holds its keys, signing record and database.
                properties:
                  accessMode:
                    description: Access mode of a volume.
                    enum:
                    - ReadWriteOncePod
                    - ReadWriteOnce
                    type: string
                  autoGrow:
                    description: Expands the volume automatically as it fills up, even if it is already full. Requires a storage class that allows expansion.
                    properties:
                      coolDownSeconds:
                        default: 21600
                        description: Minimum time between two expansions, in seconds. Many providers reject a second expansion within six hours.
                        format: int32
                        maximum: 604800.0
                        minimum: 10.0
                        type: integer
                      limit:
                        description: Maximum size of the volume.
                        maxLength: 20
                        type: string
                        x-kubernetes-validations:
                        - message: a size must be a whole number with a unit, such as 10Gi or 500Mi
                          rule: self.matches('^[1-9][0-9]*(Mi|Gi|Ti|Pi|M|G|T|P)?$')
                      stepPercent:
                        default: 20
                        description: Size of each expansion, in percent of the current size. The step is larger if the volume would otherwise fill before the next expansion is allowed.
                        format: int32
                        maximum: 100.0
                        minimum: 1.0
                        type: integer
                      thresholdPercent:
                        default: 80
                        description: Usage, in percent, at which the volume is expanded. It is expanded earlier if the node is about to reject transactions for lack of space.
                        format: int32
                        maximum: 95.0
                        minimum: 10.0
                        type: integer
                    required:
                    - limit
                    type: object
                  className:
                    description: Storage class of new volumes. Existing volumes keep their class. Defaults to the cluster's default class.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  size:
                    default: 10Gi
                    description: Size of the volume. A volume can grow if its storage class allows expansion, but it never shrinks. A smaller size cancels a pending expansion, and otherwise applies only to new volumes.
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: a size must be a whole number with a unit, such as 10Gi or 500Mi
                      rule: self.matches('^[1-9][0-9]*(Mi|Gi|Ti|Pi|M|G|T|P)?$')
                type: object
                x-kubernetes-validations:
                - message: the growth limit is less than the volume size; set storage.autoGrow.limit to storage.size or more
                  rule: '!has(self.autoGrow) || !isQuantity(self.autoGrow.limit) || !isQuantity(self.size) || quantity(self.autoGrow.limit).compareTo(quantity(self.size)) >= 0'
              tolerations:
                description: Taints that the pod tolerates, in addition to not-ready and unreachable.
                items:
                  properties:
                    effect:
                      maxLength: 1024
                      type: string
                    key:
                      maxLength: 1024
                      type: string
                    operator:
                      maxLength: 1024
                      type: string
                    tolerationSeconds:
                      format: int64
                      type: integer
                    value:
                      maxLength: 1024
                      type: string
                  type: object
                maxItems: 32
                type: array
              topologySpreadConstraints:
                description: 'How pods are spread over zones or other domains. Without a `labelSelector`, a constraint counts the network''s validators for a validator, and its full nodes for a full node. A constraint for `topology.kubernetes.io/zone` replaces the default, which has `maxSkew: 1` and `whenUnsatisfiable: ScheduleAnyway`.'
                items:
                  properties:
                    labelSelector:
                      properties:
                        matchExpressions:
                          items:
                            properties:
                              key:
                                maxLength: 1024
                                type: string
                              operator:
                                maxLength: 1024
                                type: string
                              values:
                                items:
                                  maxLength: 1024
                                  type: string
                                maxItems: 64
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          maxItems: 64
                          type: array
                        matchLabels:
                          additionalProperties:
                            maxLength: 1024
                            type: string
                          maxProperties: 64
                          type: object
                      type: object
                    matchLabelKeys:
                      items:
                        maxLength: 1024
                        type: string
                      maxItems: 64
                      type: array
                    maxSkew:
                      format: int32
                      maximum: 2147483647.0
                      minimum: -2147483648.0
                      type: integer
                    minDomains:
                      format: int32
                      maximum: 2147483647.0
                      minimum: -2147483648.0
                      type: integer
                    nodeAffinityPolicy:
                      maxLength: 1024
                      type: string
                    nodeTaintsPolicy:
                      maxLength: 1024
                      type: string
                    topologyKey:
                      maxLength: 1024
                      type: string
                    whenUnsatisfiable:
                      maxLength: 1024
                      type: string
                  required:
                  - maxSkew
                  - topologyKey
                  - whenUnsatisfiable
                  type: object
                maxItems: 8
                type: array
              tracesCa:
                description: PEM certificates of CAs that are trusted for an `https` address in `tracesEndpoint`, in addition to the public ones. The pods of nodes use no Secrets, so the certificates are given inline.
                maxLength: 16384
                pattern: '-----BEGIN CERTIFICATE-----'
                type: string
              tracesEndpoint:
                description: OTLP/gRPC address of a trace collector, including the port, such as `http://collector.tracing:4317`. The nodes export spans for blocks, and for transactions whose clients record a trace. If unset, no spans are exported.
                maxLength: 512
                minLength: 1
                pattern: ^https?://([^/ :]+|\[[0-9a-fA-F:.]+\]):[0-9]{1,5}$
                type: string
              updateDeadlineSeconds:
                default: 300
                description: Time in seconds within which a restarted node must be in sync again, or the rolling update stops. The eviction has one more minute. Unless the revision is proven, that node is then rolled back.
                format: int32
                maximum: 86400.0
                minimum: 10.0
                type: integer
              updateSoakSeconds:
                default: 180
                description: Time in seconds for which the first updated node must be in sync, without a container restart, to prove a revision. The other nodes are updated only then, and do not wait. A restart during this time rolls the revision back. It also applies to the network's pools. With 0, one moment in sync proves a revision.
                format: int32
                maximum: 86400.0
                minimum: 0.0
                type: integer
              validators:
                default: 4
                description: Number of validators, all with the same initial voting power. A network of 3f + 1 validators tolerates f faults. After genesis, validators join and leave one at a time through transactions from their owners, and the highest ordinal leaves first. `Validator` objects that users create are not counted. The minimum is 4, or 1 with `peering`.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                type: integer
                x-kubernetes-validations:
                - message: a Network manages at most 31 validators; set spec.validators to 31 or less
                  rule: self <= 31
            required:
            - chainId
            type: object
            x-kubernetes-validations:
            - message: the chain id of a network cannot change; create a new Network for a new chain, or set spec.chainId back
              rule: self.chainId == oldSelf.chainId
            - message: the genesis cannot change after the network is created; set spec.genesis back, and move funds with transactions
              rule: self.genesis == oldSelf.genesis
            - message: validators cannot be archives, because they must remain repairable; set archive on a NodePool instead
              rule: '!has(self.archive) || !self.archive'
            - fieldPath: .validators
              message: a network needs at least four validators to tolerate one fault; set spec.validators to 4 or more, or spec.activity to Hibernated to stop all pods temporarily (with spec.peering, one is enough)
              rule: self.validators >= 4 || (has(self.peering) && self.validators >= 1)
            - message: a member of a chain with an external genesis must connect to the other members; set spec.peering
              rule: has(self.peering) || !has(self.genesis.external) || !self.genesis.external
            - message: validators get no access to a bucket; set spec.backup, from which `kubectl bizra recover` restores, or set restore on a NodePool
              rule: '!has(self.restore)'
            - message: validators would share the backup's cloud identity; set spec.backup.serviceAccountName to a separate account
              rule: '!has(self.backup) || !has(self.backup.serviceAccountName) || self.backup.serviceAccountName != (has(self.serviceAccountName) ? self.serviceAccountName : ''default'')'
          status:
            default:
              observedGeneration: -1
            description: Observed state of a validator network.
            properties:
              admission:
                description: How validators gain voting power.
                enum:
                - Approval
                - Stake
                type: string
              backup:
                description: What the backup can restore, as last reported by the backup node.
                properties:
                  blockHash:
                    description: Hash of that block.
                    maxLength: 64
                    type: string
                  earliestHeight:
                    description: Every height from this one to `height` can be restored. It is 1 if the backup has the full history. After the node starts, it falls as the node checks older objects. Absent if the node's image does not report it.
                    format: int64
                    type: integer
                  height:
                    description: Height of the last block.
                    format: int64
                    type: integer
                  snapshotHeight:
                    description: Height of the newest snapshot, or 0 if a restore begins with the first block.
                    format: int64
                    type: integer
                  time:
                    description: Time of that block.
                    format: date-time
                    type: string
                  url:
                    description: The destination that this status describes.
                    maxLength: 512
                    type: string
                required:
                - blockHash
                - height
                - snapshotHeight
                - time
                type: object
              capacity:
                description: The capacity in force on the chain.
                properties:
                  assetCreators:
                    description: '`Anyone` or `Owners`.'
                    maxLength: 16
                    type: string
                  entriesMax:
                    description: The limit of entries.
                    format: int64
                    type: integer
                  entryPrice:
                    description: In base units, as a decimal string.
                    maxLength: 20
                    type: string
                required:
                - assetCreators
                - entriesMax
                - entryPrice
                type: object
              conditions:
                description: 'Conditions, by type. True is the healthy status, except for these types, which report an abnormal state: Stalled, Reconciling, Degraded, KeyNotInGenesis, Paused, Fenced, Hibernated, Replaced, Jailed, JailedValidator, PowerConcentrated, SettingsIgnored.'
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      maxLength: 1024
                      type: string
                    status:
                      maxLength: 1024
                      type: string
                    type:
                      maxLength: 1024
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endpoints:
                description: URLs at which clients reach the network.
                properties:
                  grpc:
                    description: URL of the gRPC API.
                    maxLength: 300
                    type: string
                  http:
                    description: URL of the REST API and the explorer.
                    maxLength: 300
                    type: string
                required:
                - grpc
                - http
                type: object
              failedRevision:
                description: The revision whose rollout was stopped, and the cause.
                properties:
                  message:
                    description: Last observed state of that node.
                    maxLength: 512
                    type: string
                  node:
                    description: The node that missed its deadline with this revision, or restarted during its soak.
                    maxLength: 63
                    type: string
                  revision:
                    description: The revision that failed.
                    maxLength: 64
                    type: string
                  rolledBackTo:
                    description: Revision that the node was rolled back to. Unset if another node had proven the failed revision.
                    maxLength: 64
                    type: string
                required:
                - message
                - node
                - revision
                type: object
              genesisHash:
                description: SHA-256 hash of the genesis file, in lowercase hex.
                maxLength: 64
                type: string
              goodRevision:
                description: The latest revision that a node has proven, by staying in sync for the Network's `spec.updateSoakSeconds`.
                maxLength: 64
                type: string
              goodTemplate:
                description: The template of that revision as JSON, without `storage`. A failed rollout returns to it.
                maxLength: 1048576
                type: string
              height:
                description: Highest finalized height that any node reports.
                format: int64
                type: integer
              jailings:
                description: Validators that the chain has jailed. An entry remains until it is acknowledged and no node uses its key.
                items:
                  description: A validator that signed two conflicting votes.
                  properties:
                    fenceWithheld:
                      description: True if the operator has not fenced the node, because too much voting power would stop signing. To fence it anyway, set `spec.signing` on the `BizraNode`.
                      type: boolean
                    height:
                      description: Height of the block that jailed the validator.
                      format: int64
                      type: integer
                    id:
                      description: ID to list in `spec.acknowledgedJailings`. It consists of the key and the height, so it cannot be known in advance.
                      maxLength: 84
                      type: string
                    node:
                      description: Name of the validator's `BizraNode` when the jailing was detected.
                      maxLength: 63
                      type: string
                    publicKey:
                      description: The jailed consensus key, in lowercase hex. It can never vote again.
                      maxLength: 64
                      type: string
                    validator:
                      description: Name of the `Validator`.
                      maxLength: 63
                      type: string
                  required:
                  - height
                  - id
                  - node
                  - publicKey
                  - validator
                  type: object
                maxItems: 64
                type: array
              lag:
                description: Number of blocks by which the slowest reporting validator is behind.
                format: int64
                type: integer
              minimumFee:
                description: The minimum fee in force on the chain, in base units, as a decimal string.
                maxLength: 20
                type: string
              observedGeneration:
                default: -1
                description: Generation of the spec that this status describes.
                format: int64
                type: integer
              offenders:
                description: Nodes that are not ready, at most ten.
                items:
                  description: A node that is not ready.
                  properties:
                    message:
                      description: Message of its `Ready` condition, truncated.
                      maxLength: 256
                      type: string
                    name:
                      description: Name of the `BizraNode`.
                      maxLength: 63
                      type: string
                    reason:
                      description: Reason of its `Ready` condition.
                      maxLength: 64
                      type: string
                  required:
                  - message
                  - name
                  - reason
                  type: object
                maxItems: 10
                type: array
              operator:
                description: Namespace of the operator that manages this network. Other operators ignore the network.
                maxLength: 63
                type: string
              peering:
                description: This cluster's part in a chain across several clusters, and the state of the other members.
                properties:
                  addresses:
                    description: Addresses of this cluster's validators. Other members can list them in `spec.peering.seeds`.
                    items:
                      maxLength: 1024
                      type: string
                    maxItems: 128
                    type: array
                  localPower:
                    default: ''
                    description: Voting power of this cluster, as a decimal string.
                    maxLength: 1024
                    type: string
                  memberFile:
                    description: The member file for the genesis ceremony, until the genesis is imported. `kubectl bizra export-member` prints it.
                    maxLength: 262144
                    type: string
                  members:
                    description: The nodes of other clusters, as this cluster's validators see them.
                    items:
                      description: A node of another cluster.
                      properties:
                        message:
                          description: Why it is not available, or else its broken links and wrong clock.
                          maxLength: 1024
                          type: string
                        name:
                          description: Its name, which its owner chooses. Only the owner identifies a member.
                          maxLength: 1024
                          type: string
                        owner:
                          description: Address of its owner; empty if unknown.
                          maxLength: 1024
                          type: string
                        power:
                          description: Its voting power, as a decimal string.
                          maxLength: 1024
                          type: string
                        state:
                          description: '`Available`, `Stopping`, `NotReady`, `NoInbound` or `Unreachable`.'
                          maxLength: 1024
                          type: string
                      required:
                      - name
                      - owner
                      - power
                      - state
                      type: object
                    maxItems: 128
                    type: array
                  owners:
                    description: Owners of this cluster's validators. Other members list them in `spec.members`.
                    items:
                      maxLength: 1024
                      type: string
                    maxItems: 128
                    type: array
                  remotePowerInSync:
                    default: ''
                    description: Voting power of the other clusters that is in sync and connected, as a decimal string.
                    maxLength: 1024
                    type: string
                type: object
              permit:
                description: Permit for the single node that may be down for a planned change.
                properties:
                  deadlineAt:
                    description: Time by which the node must be in sync again.
                    format: date-time
                    type: string
                  expiresAt:
                    description: Time until which the pod may be evicted.
                    format: date-time
                    type: string
                  node:
                    description: Name of the `BizraNode`.
                    maxLength: 63
                    type: string
                  podUid:
                    description: UID of the pod that may be evicted; empty if the node had no pod.
                    maxLength: 64
                    type: string
                  purpose:
                    default: Change
                    description: Why the node is taken down.
                    enum:
                    - Change
                    - Restart
                    - Resync
                    - NewKeys
                    type: string
                  revision:
                    description: Target revision of the node template.
                    maxLength: 64
                    type: string
                required:
                - deadlineAt
                - expiresAt
                - node
                - podUid
                - revision
                type: object
              quorum:
                default:
                  neededPower: '0'
                  readyPower: '0'
                  totalPower: '0'
                description: Voting power, as the nodes report it.
                properties:
                  neededPower:
                    default: ''
                    description: Minimum power required to finalize a block.
                    maxLength: 20
                    type: string
                  readyPower:
                    default: ''
                    description: Power of the validators that are in sync and able to vote.
                    maxLength: 20
                    type: string
                  totalPower:
                    default: ''
                    description: Power of all validators.
                    maxLength: 20
                    type: string
                type: object
              recreatedValidators:
                additionalProperties:
                  maxLength: 1024
                  type: string
                description: The specs of deleted Validators that the operator is recreating, as JSON, by name.
                maxProperties: 256
                type: object
              revision:
                description: Desired revision of the node template.
                maxLength: 64
                type: string
              soaks:
                description: The nodes that have been in sync with a revision that is not proven yet.
                items:
                  description: A node that is proving a revision.
                  properties:
                    endsAt:
                      description: Time at which the revision is proven. Unset while the node is out of sync or the chain has no quorum.
                      format: date-time
                      type: string
                    node:
                      description: Name of the `BizraNode`.
                      maxLength: 63
                      type: string
                    podUid:
                      description: UID of the node's pod.
                      maxLength: 64
                      type: string
                    restarts:
                      description: The container's restart count when the node was first in sync. A further restart fails the revision.
                      format: int32
                      maximum: 2147483647.0
                      minimum: -2147483648.0
                      type: integer
                    revision:
                      description: The revision to be proven.
                      maxLength: 64
                      type: string
                  required:
                  - node
                  - podUid
                  - restarts
                  - revision
                  type: object
                maxItems: 128
                type: array
              validatorSet:
                description: The latest validator set that the operator has verified, starting from the genesis. The next operator to manage the network resumes verification from it.
                properties:
                  block:
                    description: Hash of the block that the epoch builds on, in lowercase hex.
                    maxLength: 64
                    type: string
                  epoch:
                    description: Epoch in which the set is active.
                    format: int64
                    type: integer
                  hash:
                    description: Hash of the set, as signed in the previous epoch, in lowercase hex.
                    maxLength: 64
                    type: string
                required:
                - epoch
                - hash
                type: object
              validators:
                default:
                  desired: 0
                  ready: 0
                  voting: 0
                description: Numbers of desired, ready and voting validators.
                properties:
                  desired:
                    default: 0
                    description: Number of validators that the spec requests.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  ready:
                    default: 0
                    description: Number of validators that report being in sync and able to vote.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  voting:
                    default: 0
                    description: Number of validators whose signature is in a recent certificate.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                type: object
              version:
                description: Version of the running nodes, or a comma-separated list if their versions differ.
                maxLength: 256
                type: string
              waits:
                description: What the operator is waiting for, and since when.
                items:
                  description: A wait to which the Network's `spec.progressDeadlineSeconds` applies.
                  properties:
                    attempt:
                      description: Identifies the generation and, for a node, the database. The wait starts again when it changes.
                      maxLength: 160
                      type: string
                    condition:
                      description: Type of the condition that the operator waits for. `Reconciling` stands for a reconcile that fails.
                      maxLength: 64
                      type: string
                    marks:
                      description: The highest value of each measure of progress. Their meaning is internal to the operator.
                      items:
                        format: int64
                        type: integer
                      maxItems: 8
                      type: array
                    progressedAt:
                      description: When progress was last recorded.
                      format: date-time
                      type: string
                    since:
                      description: When the wait started.
                      format: date-time
                      type: string
                  required:
                  - attempt
                  - condition
                  - since
                  type: object
                maxItems: 16
                type: array
            type: object
        required:
        - spec
        title: Network
        type: object
        x-kubernetes-validations:
        - message: a Network's name becomes part of host names and may have at most 40 characters; choose a shorter one
          rule: size(self.metadata.name) <= 40
        - message: a Network's name is used as a host name; choose one that starts with a letter and contains only a-z, 0-9 and '-'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: a jailing cannot be acknowledged in advance; add only IDs that are listed in status.jailings
          rule: '!has(self.spec.acknowledgedJailings) || self.spec.acknowledgedJailings.all(id, (has(oldSelf.spec.acknowledgedJailings) && id in oldSelf.spec.acknowledgedJailings) || (has(self.status) && has(self.status.jailings) && self.status.jailings.exists(jailing, jailing.id == id)))'
        - fieldPath: .spec.genesisHash
          message: spec.genesisHash cannot change once it is set, except to status.genesisHash; set it back, or delete the Network (its data is kept by default) and create it again
          rule: '!has(oldSelf.spec.genesisHash) || (has(self.spec.genesisHash) && (self.spec.genesisHash == oldSelf.spec.genesisHash || (has(self.status) && has(self.status.genesisHash) && self.spec.genesisHash == self.status.genesisHash)))'
    served: true
    storage: true
    subresources:
      status: {}
