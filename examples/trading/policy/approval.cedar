@id("new-symbol")
@approval("the first order in a symbol needs a person")
forbid (principal, action == Action::"desk.intent.order.v1", resource)
when { context.input.newSymbol };
