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
  - id: invitation
    title: Invitation
    description: A text file with the invitation that the cluster's first operator sent you.
    target:
      type: fileUpload
      path: /var/lib/phalanx/invitation.txt
      service: node
  - id: acceptTerms
    title: Confirmation
    description: >-
      When all operators have joined, the log of this package shows the terms and a number. If every operator has the same
      number and the terms are right, write the number here.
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
      the hash. If a newcomer joins, add the number that all operators have compared. The log of this package shows the result.
    target:
      type: environment
      name: SUGGESTION_ANSWER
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
