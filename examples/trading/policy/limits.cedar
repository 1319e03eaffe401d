// Skein checks these rules before an agent sees a message.

@id("only-the-portfolio-orders")
forbid (principal, action in [Action::"desk.intent.order.v1", Action::"portfolio.intent.allocate.v2"], resource)
unless { principal == Agent::"agent:desk/portfolio" };

@id("only-risk-clears")
forbid (principal, action == Action::"risk.state.context.v2", resource)
unless { principal == Agent::"agent:desk/risk" };

@id("only-the-guard-routes")
forbid (principal, action == Action::"order.intent.route.v2", resource)
unless { principal == Agent::"agent:desk/policy-guard" };

@id("purchase-limit")
forbid (principal, action == Action::"desk.intent.order.v1", resource)
when { context.input.side == "BUY" && context.input.notional.greaterThan(decimal("2000000.00")) };

@id("only-the-router-executes")
forbid (principal, action == Action::"desk.intent.routed-order.v2", resource)
unless { principal == Agent::"agent:desk/order" };
