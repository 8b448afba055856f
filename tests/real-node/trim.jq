# Selects the watch events of $scenario, trims their objects, and drops the events that then change nothing.

def only($keys): with_entries(select(.key | IN($keys[])));

def trim: {
  kind,
  metadata: (.metadata
    | only(["name", "namespace", "generation", "creationTimestamp", "deletionTimestamp", "labels", "ownerReferences"])
    | (.ownerReferences // empty)[] |= only(["kind", "name", "controller"])),
  spec: (.spec | only(["replicas", "paused", "strategy", "nodeName"])),
  status: (.status
    | del(.hostIP, .hostIPs, .podIP, .podIPs)
    | del(.. | objects | .containerID, .imageID, .volumeMounts, .resources, .allocatedResources, .user))
};

foreach (inputs | select(.object.metadata.labels.app == $scenario) | .object |= trim) as $event (
  {};
  ($event | del(.time)) as $content
  | $event.object.metadata.name as $name
  | .changed = (.last[$name] != $content)
  | .last[$name] = $content;
  select(.changed) | $event
)
