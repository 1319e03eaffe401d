/**
 * The contracts of the recorded standalone shards, for the release that records them and for the
 * tests.
 */
export function defineContracts({ defineContract, Type }) {
  const Text = Type.Object({ text: Type.String() });
  return {
    Plan: defineContract(
      'ops.intent.plan.v1',
      Type.Object({ p95: Type.Number(), target: Type.Number() }),
      {
        result: Type.Object({ workers: Type.Integer() }),
      },
    ),
    Translate: defineContract('ops.intent.translate.v1', Text),
    Reserve: defineContract('ops.intent.reserve.v1', Text),
    Refund: defineContract(
      'ops.intent.refund.v1',
      Type.Object({ customer: Type.String(), text: Type.String() }),
      {
        user: 'customer',
      },
    ),
    Ticket: defineContract(
      'ops.intent.ticket.v1',
      Type.Object({ customer: Type.String(), text: Type.String() }),
      {
        user: 'customer',
      },
    ),
  };
}
