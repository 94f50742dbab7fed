---
millrace_base_dir: "{{ hostvars[groups[millrace_group][0]].inventory_dir | default(lookup('ansible.builtin.env', 'PWD'), true) }}"
millrace_secure_path: "{{ [millrace_base_dir, millrace_secure_dir | expanduser] | path_join }}"
millrace_package_path: "{{ [millrace_base_dir, millrace_package | expanduser] | path_join }}"

# The addresses of all hosts in the order of the inventory, also of those that --limit excludes.
millrace_addresses: >-
  {%- set addresses = [] -%}
  {%- for host in groups[millrace_group] -%}
  {%- set _ = addresses.append(hostvars[host].millrace_address | default(hostvars[host].ansible_host | default(host)) | string) -%}
  {%- endfor -%}
  {{ addresses }}
millrace_own_address: "{{ millrace_address | default(hostvars[inventory_hostname].ansible_host | default(inventory_hostname)) }}"

# The node's ID and the directory with its files. This is defined once `millrace security` has written them.
millrace_identity: "{{ millrace_identities.nodes[millrace_own_address] }}"

millrace_profile_path: "{{ [millrace_base_dir, millrace_profile | expanduser] | path_join }}"
millrace_all_log_dirs: "{{ millrace_log_dirs or ['/var/lib/millrace/data'] }}"

# An empty node of a cluster that exists already must join the others. With the config of the first start, it could found a second cluster.
# The node keeps that config, because it may stop again before it has joined.
millrace_joins: "{{ millrace_identities.founded and not millrace_node.in_use }}"
millrace_join_servers: >-
  {{ millrace_addresses | reject('eq', millrace_own_address) | map('millrace.cluster.with_port', 9093) | join(',')
     if millrace_joins | bool else millrace_node.joins_through }}
millrace_join_configs: "{{ {'controller.quorum.bootstrap.servers': millrace_join_servers} if millrace_identities.founded and millrace_join_servers else {} }}"
millrace_http_configs:
  http.listen: "{{ millrace_own_address | millrace.cluster.with_port(9644) }}"
  http.ssl.enable: true

# The configs that replace or extend those from `millrace security`.
millrace_added_configs: >-
  {{ ({'log.dirs': millrace_log_dirs} if millrace_log_dirs else {})
     | combine(millrace_join_configs, millrace_http_configs if millrace_open_http | bool else {}, millrace_config) }}
