version: "2"
fields:
  - id: beaconNode
    title: Network
    description: The network of the cluster. Its beacon node has to run on this machine.
    target:
      type: environment
      name: PHALANX_BEACON_NODE_ENDPOINTS
      service: node
    enum:
      - "http://beacon-chain.hoodi.dncore.dappnode:3500"
      - "http://beacon-chain.mainnet.dncore.dappnode:3500"
    required: true
  - id: nickname
    title: Nickname
    description: >-
      The name that the other operators see for your node.
    target:
      type: environment
      name: PHALANX_NICKNAME
      service: node
    required: false
  - id: publicAddress
    title: Public address
    description: >-
      Your public IP address or dynamic DNS name, such as your DAppNode's. Forward port 3610 to this machine. The creator of a cluster
      needs this or a relay.
    target:
      type: environment
      name: PHALANX_P2P_EXTERNAL_HOSTNAME
      service: node
    required: false
  - id: relay
    title: P2P relay
    description: >-
      The URL of a relay, for nodes that cannot open a port. All operators should use the same one.
    target:
      type: environment
      name: PHALANX_P2P_RELAYS
      service: node
    required: false
  - id: invitation
    title: "Join a cluster: invitation"
    description: A text file with the invitation that the cluster's creator sent you. Skip this to create a cluster.
    target:
      type: fileUpload
      path: /var/lib/phalanx/invitation.txt
      service: node
  - id: withdrawalAddress
    title: "Create a cluster: withdrawal address"
    description: >-
      The address that receives the stake. It can never be changed. The package's log then shows an invitation for each other
      operator. Leave this empty to join a cluster.
    target:
      type: environment
      name: NEW_WITHDRAWAL_ADDRESS
      service: node
    pattern: "^(0x[0-9a-fA-F]{40})?$"
    patternErrorMessage: An address is 0x followed by 40 hex digits.
    required: false
  - id: feeRecipient
    title: "Create a cluster: fee recipient"
    description: >-
      The address that receives the block fees. The default is the withdrawal address. With Lido, enter Lido's rewards vault.
    target:
      type: environment
      name: NEW_FEE_RECIPIENT
      service: node
    pattern: "^(0x[0-9a-fA-F]{40})?$"
    patternErrorMessage: An address is 0x followed by 40 hex digits.
    required: false
  - id: nodes
    title: "Create a cluster: number of nodes"
    description: >-
      One for each operator. Four nodes tolerate one that is offline or malicious.
    target:
      type: environment
      name: NEW_NODES
      service: node
    pattern: "^[0-9]*$"
    patternErrorMessage: Enter a whole number.
    required: false
  - id: validators
    title: "Create a cluster: number of validators"
    description: >-
      Each needs a deposit of 32 ETH.
    target:
      type: environment
      name: NEW_VALIDATORS
      service: node
    pattern: "^[0-9]*$"
    patternErrorMessage: Enter a whole number.
    required: false
  - id: acceptTerms
    title: Verification code
    description: >-
      When all operators have joined, the package's log shows the cluster's configuration and a code. Compare both with the other
      operators by phone. If they match, enter the code here.
    target:
      type: environment
      name: PHALANX_ACCEPT_TERMS
      service: node
    required: false
  - id: notify
    title: Alerts
    description: Where alerts go, such as https://ntfy.sh/ with a topic that nobody can guess. Leave it empty for none.
    target:
      type: environment
      name: PHALANX_NOTIFY
      service: node
    secret: true
    required: false
  - id: suggestionAnswer
    title: Answer to a suggestion
    description: >-
      The dashboard shows what a suggestion changes, and its hash. Compare the hash with its author, and write approve or decline and then
      the hash. If a newcomer joins, add the code that all operators have compared. It is tried once, and the log shows the result.
    target:
      type: environment
      name: SUGGESTION_ANSWER
      service: node
    required: false
  - id: command
    title: Command
    description: >-
      A phalanx command, such as "deposit check", "suggest new-shares" or "suggest exit --validators 1234567". It runs once, without
      asking again, and the log shows the result. To repeat it, add " # 2".
    target:
      type: environment
      name: COMMAND
      service: node
    required: false
  - id: backupName
    title: Name of a backup
    description: >-
      To make a backup, write a new name here, such as today's date, and then download it in the Backup tab at once. Repeat that after
      each change of the cluster. To restore on a new machine, write any name here, and then upload the backup in that tab.
    target:
      type: environment
      name: BACKUP_NAME
      service: node
    required: false
  - id: backupPassphrase
    title: Passphrase of the backup
    description: Keep a copy apart from the backup. You can empty both fields when the backup is made or restored.
    target:
      type: environment
      name: BACKUP_PASSPHRASE
      service: node
    secret: true
    required: false
  - id: extraOptions
    title: Extra flags
    description: >-
      More flags for the node, such as --builder-api.
    target:
      type: environment
      name: EXTRA_OPTS
      service: node
    required: false
