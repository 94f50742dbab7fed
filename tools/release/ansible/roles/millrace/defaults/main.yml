---
# The inventory group that has the nodes. The playbooks read this variable only from --extra-vars.
millrace_group: millrace

# The deb or rpm, on the machine that runs Ansible. A relative path begins at the directory of the inventory.
millrace_package: ""

# The directory for the authority, the administrator's profile and the files of each node. Keep it private, and back it up.
millrace_secure_dir: secure

# The profile of a super user, with which the playbooks ask the cluster for its state.
millrace_profile: "{{ millrace_secure_dir }}/admin.properties"

# The millrace program on the machine that runs Ansible. By default it is the one in the PATH, or else the one in millrace_package.
millrace_program: ""

# The address at which clients and the other nodes reach a host is its variable millrace_address, or else its ansible_host, or else
# its name. The address identifies the node, so it cannot change later.

# How many of the first hosts vote for the controller: 1, 3 or 5. This applies only when the cluster is created.
millrace_voters: "{{ 3 if groups[millrace_group] | length >= 3 else 1 }}"

# Further host names for the nodes' certificates, such as that of a load balancer. This applies only when the cluster is created.
millrace_aliases: []

# How long new certificates are valid.
millrace_certificate_validity: 730d

# Absolute paths of the log dirs. Their disks must be mounted already. The default is /var/lib/millrace/data.
millrace_log_dirs: []

# Whether other machines can reach the console, the HTTP API and the metrics, on port 9644 with TLS. The metrics need no login.
millrace_open_http: false

# Further configs of the node, such as {log.retention.hours: 72}. They override all others.
millrace_config: {}

# Environment variables of the service, such as AWS_SECRET_ACCESS_KEY. Only root can read their file.
millrace_environment: {}

# Further lines for the section [Service] of the unit, such as ["MemoryMax=32G"].
millrace_service_options: []

# Whether to replace configs that someone has set by hand on a host, and that the inventory lacks.
millrace_overwrite_edits: false

# Whether install changes the kernel settings that `millrace doctor` advises.
millrace_apply_doctor_advice: false

# How long to wait for a node to start, and again for it to catch up.
millrace_wait_seconds: 600

# Whether upgrade may restart a node that has the only replica of a partition, or that is one of fewer than three voters.
millrace_accept_outage: false

# Whether upgrade ends with `millrace cluster upgrade`, which turns on the new features. Older versions then no longer start.
millrace_raise_feature_level: false
