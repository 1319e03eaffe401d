// Skein checks these rules before an agent sees an order.

@id("only-the-portfolio-orders")
forbid (principal, action == Action::"desk.intent.order.v1", resource)
unless { principal == Agent::"agent:desk/portfolio" };

@id("purchase-limit")
forbid (principal, action == Action::"desk.intent.order.v1", resource)
when { context.input.side == "BUY" && context.input.notional.greaterThan(decimal("2000000.00")) };

@id("only-the-guard-clears")
forbid (principal, action == Action::"desk.intent.cleared-order.v1", resource)
unless { principal == Agent::"agent:desk/policy-guard" };

@id("only-the-router-executes")
forbid (principal, action == Action::"desk.intent.routed-order.v1", resource)
unless { principal == Agent::"agent:desk/order" };
