# Tells Argo CD when an object of Probity is healthy. Add it to the ConfigMap argocd-cm.
# A target that is down does not count, so an outage does not hold up the sync that repairs it.
data:
  resource.customizations: |
    "probity.dev/*":
      health.lua: |
        local status = obj.status or {}
        if status.observedGeneration ~= obj.metadata.generation then
          return {status = "Progressing", message = "the operator has not seen this version"}
        end
        local counts = {Ready = true, Notifies = true, Passed = true}
        local health = {status = "Healthy"}
        for _, condition in ipairs(status.conditions or {}) do
          if counts[condition.type] and condition.reason ~= "NoAlert" then
            if condition.status == "False" then
              return {status = "Degraded", message = condition.message}
            elseif condition.status ~= "True" and health.status == "Healthy" then
              health = {status = "Progressing", message = condition.message}
            end
          end
        end
        return health
