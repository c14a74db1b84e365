-- Argo CD health check for a Network: Healthy when every validator is ready, Degraded when it is stalled or has lost
-- its quorum, and Suspended when it is paused or hibernated.
if obj.metadata.deletionTimestamp ~= nil then
  return { status = "Progressing", message = "being deleted" }
end
if obj.status == nil or obj.status.conditions == nil or obj.status.observedGeneration ~= obj.metadata.generation then
  return { status = "Progressing", message = "waiting for the operator" }
end
local conditions = {}
for _, condition in ipairs(obj.status.conditions) do
  conditions[condition.type] = condition
end
local function is(type, status)
  return conditions[type] ~= nil and conditions[type].status == status
end
if is("Stalled", "True") then
  return { status = "Degraded", message = conditions.Stalled.message }
end
for _, order in ipairs({ "Paused", "Hibernated" }) do
  if is(order, "True") then
    return { status = "Suspended", message = conditions[order].message }
  end
end
if is("Ready", "True") then
  return { status = "Healthy", message = conditions.Ready.message }
end
-- A missing quorum is a fault only if the network has already produced blocks.
if is("QuorumSafe", "False") and obj.status.height ~= nil and obj.status.height > 0 then
  return { status = "Degraded", message = conditions.QuorumSafe.message }
end
if conditions.Ready ~= nil then
  return { status = "Progressing", message = conditions.Ready.message }
end
return { status = "Progressing", message = "waiting for the operator" }
