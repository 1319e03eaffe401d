// Roles: who may send which intent at all.
@id("traders-route")
permit (principal in Role::"trader", action == Action::"order.intent.route.v2", resource);

@id("hedgers-cover")
permit (principal in Role::"hedger", action == Action::"hedger.intent.cover.v1", resource);

// Attributes: a senior trader may hedge in an emergency, but never a second time by himself.
@id("seniors-cover")
permit (principal in Role::"trader", action == Action::"hedger.intent.cover.v1", resource)
when { principal.level >= 3 && !context.retried };

// Capabilities: whoever holds one that covers the deed.
@id("capable")
permit (principal, action in Action::"intent", resource)
when { context.capable };

// Data minimisation: nobody sends a snapshot to a role that must not see it.
@id("snapshots")
permit (principal in Role::"reporter", action == Action::"reporter.event.snapshot.v1", resource);

@id("no-public-snapshots")
forbid (principal, action == Action::"reporter.event.snapshot.v1", resource)
when { context.input.audience.contains("public") };
