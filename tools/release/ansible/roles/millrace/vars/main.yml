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

# The configs that replace or extend those from `millrace security`.
millrace_http_configs:
  http.listen: "{{ '[' ~ millrace_own_address ~ ']' if ':' in millrace_own_address else millrace_own_address }}:9644"
  http.ssl.enable: true
millrace_added_configs: >-
  {{ ({'log.dirs': millrace_log_dirs} if millrace_log_dirs else {})
     | combine(millrace_http_configs if millrace_open_http | bool else {}, millrace_config) }}
