"""DigitalOcean droplets.

The provider has met only a mock. These are its assumptions, what the lab does about each, and their sources. "OpenAPI"
is digitalocean/openapi, and "Terraform" is digitalocean/terraform-provider-digitalocean.

* Requests, responses and scopes are as described.
  Action: The tests validate requests and responses if the description is present.
  Source: OpenAPI; docs.digitalocean.com/reference/api/scopes
* A new key can be unknown for seconds. Creating a droplet then fails with 422, which may blame its name.
  Action: Creates the key first; retries for a minute.
  Source: Terraform #923, #1204; Abilityai/trinity, ``trinity.pkr.hcl``; digitalocean/doctl#257
* A new tag can be unknown to a firewall, and lists can lag.
  Action: Retries for a minute; searches for an unconfirmed resource for two minutes.
  Source: None found; the lab works either way.
* The list of droplets omits GPU droplets. With ``type=gpus``, it has only those.
  Action: Searches both lists.
  Source: OpenAPI, ``droplets_list.yml``
* A creation takes effect each time it arrives. The API does not redirect, and its errors are JSON with a ``message``.
  Action: Repeats a POST only after a failure to connect, a 429 or a rejection. Any other error leaves its effect open.
  Source: OpenAPI for the errors; none found for the rest.
* A droplet is ``new`` and locked, then ``active`` with an address.
  Action: Polls it by ID.
  Source: Terraform, ``resource_droplet.go``
* A firewall covers the droplets with its tag. It applies once it has no ``pending_changes``.
  Action: Polls the firewall after the droplet is active.
  Source: digitalocean/doctl#1549; OpenAPI, ``firewall.yml``
* A droplet's list of firewalls may omit those attached by tag.
  Action: Does not use that list.
  Source: None found; the lab works either way.
* Attaching by ID needs ``firewall:update``.
  Action: Continues with the tag alone if the request fails.
  Source: OpenAPI
* A DELETE by tag may take effect late. An unknown tag may give 204, 404 or 422.
  Action: Checks ``droplet:delete`` with a tag that no droplet has.
  Source: None found; the lab works either way.
* That DELETE gives 401 or 403 if the scope is missing.
  Action: Creates nothing. Otherwise, cleanup fails with exit code 6.
  Source: None found for an unknown tag.
* Deletion is asynchronous, and may fail during another event. 404 means deleted.
  Action: Repeats DELETE until 404, for every droplet with the node's name or tag.
  Source: digitalocean/godo#146; hashicorp/packer#1814; Terraform, ``resource_droplet.go``
* A size above the account's tier is unlisted, or refused as "currently restricted".
  Action: Suggests another size.
  Source: Users' reports in public repositories; no official source found.
* A name of more than 63 characters is accepted, but can break the droplet.
  Action: Shortens it.
  Source: test-kitchen/kitchen-digitalocean#25
* ``cloud-init status --wait`` exits with 2 on Ubuntu 24.04.
  Action: Accepts 0 and 2.
  Source: digitalocean/marketplace-partners#186
* cloud-init may wait for snapd.
  Action: Stops snapd only afterwards.
  Source: canonical/cloud-init#3397 and ``wait_for_snap_seeded`` in its ``util.py``
* The host key from the user data is in place before SSH starts, and stays.
  Action: Fails on any other key.
  Source: None found for DigitalOcean's image.
"""
