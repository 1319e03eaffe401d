// Only the flow of this desk says orders, and only within the pack.
@id("desk-routes")
permit (principal, action == Action::"order.intent.route.v2", resource);

@id("desk-submits")
permit (principal, action == Action::"order.intent.submit.v1", resource);

// The desk trades spot: what it does not have it does not sell, whatever anybody computes.
@id("known-instruments")
forbid (principal, action == Action::"order.intent.submit.v1", resource)
unless { ["BTCUSDT", "PAXGUSDT", "EURUSDT"].contains(context.input.symbol) };
