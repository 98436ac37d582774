# DAppNode writes each field into a Compose file unescaped, where a dollar sign starts a variable. So every text field needs a pattern.
version: "2"
fields:
  - id: beaconNode
    title: Network
    description: The cluster's network. A beacon node for that network must be running on this DAppNode.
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
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
  - id: publicAddress
    title: Public address
    description: >-
      Your public IP address or dynamic DNS name, such as your DAppNode's. Forward port 3610 to this machine. To create a cluster,
      you need either this or a relay.
    target:
      type: environment
      name: PHALANX_P2P_EXTERNAL_HOSTNAME
      service: node
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
  - id: relay
    title: P2P relay
    description: >-
      The URL of a relay, for nodes that cannot open a port. All operators should use the same one.
    target:
      type: environment
      name: PHALANX_P2P_RELAYS
      service: node
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
  - id: invitation
    title: "Join a cluster: invitation"
    description: A text file with the invitation that the cluster's creator sent you. Skip this if you are creating a cluster.
    target:
      type: fileUpload
      path: /var/lib/phalanx/invitation.txt
      service: node
  - id: withdrawalAddress
    title: "Create a cluster: withdrawal address"
    description: >-
      The address that receives the stake. It can never be changed. The package's log then shows an invitation for each other
      operator. Leave this empty if you are joining a cluster.
    target:
      type: environment
      name: NEW_WITHDRAWAL_ADDRESS
      service: node
    pattern: "^(0x[0-9a-fA-F]{40})?$"
    patternErrorMessage: Enter 0x followed by 40 hex digits.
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
    patternErrorMessage: Enter 0x followed by 40 hex digits.
    required: false
  - id: nodes
    title: "Create a cluster: number of nodes"
    description: >-
      One node per operator. A cluster of four tolerates one offline or malicious node.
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
      Each validator needs a deposit of 32 ETH.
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
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
  - id: notify
    title: Alerts
    description: The URL to send alerts to, such as https://ntfy.sh/ followed by a topic that nobody can guess. Leave empty to disable alerts.
    target:
      type: environment
      name: PHALANX_NOTIFY
      service: node
    secret: true
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
  - id: suggestionAnswer
    title: Approve or decline a change
    description: >-
      The dashboard shows each suggested change and its hash. Verify the hash with the author, then enter approve or decline followed by
      the hash. If a new operator is joining, add the verification code that all operators have compared. This runs once, and the log
      shows the result.
    target:
      type: environment
      name: SUGGESTION_ANSWER
      service: node
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
  - id: command
    title: Command
    description: >-
      A phalanx command, such as "deposit check", "suggest new-shares" or "suggest exit --validators 1234567". It runs once, without
      a confirmation prompt, and the log shows the result. To run it again, add " # 2".
    target:
      type: environment
      name: COMMAND
      service: node
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
  - id: backupName
    title: Backup name
    description: >-
      To make a backup, enter a new name here, such as today's date, then download it from the Backup tab right away. Do this again after
      every cluster change. To restore on a new machine, enter any name here, then upload the backup in the Backup tab.
    target:
      type: environment
      name: BACKUP_NAME
      service: node
    pattern: "^[A-Za-z0-9_-]*$"
    patternErrorMessage: Use only letters, digits, - and _.
    required: false
  - id: backupPassphrase
    title: Backup passphrase
    description: Store the passphrase separately from the backup. You can clear both fields once the backup has been made or restored.
    target:
      type: environment
      name: BACKUP_PASSPHRASE
      service: node
    secret: true
    pattern: "^([^$ ]([^$]*[^$ ])?)?$"
    patternErrorMessage: Use a passphrase without a dollar sign, and without a space at either end. DAppNode would change it.
    required: false
  - id: extraOptions
    title: Extra flags
    description: >-
      Additional flags for the node, such as --builder-api.
    target:
      type: environment
      name: EXTRA_OPTS
      service: node
    pattern: "^[^$]*$"
    patternErrorMessage: DAppNode would cut this text at the dollar sign. In a URL, write it as %24.
    required: false
