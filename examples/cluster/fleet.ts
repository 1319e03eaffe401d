import { agent, defineContract, fleet, Type } from 'skein/fleet';

export const Ticket = defineContract('desk.event.ticket.v1', Type.Object({ id: Type.String() }));
export const Resolved = defineContract(
  'desk.event.resolved.v1',
  Type.Object({ id: Type.String(), openedOn: Type.String(), resolvedOn: Type.String() }),
);

const node = process.env['SKEIN_NODE'] ?? 'this machine';

const support = agent('support', { inputs: [Ticket], outputs: [Resolved] }, async ({ id }, ctx) => {
  // Stored, so another node gets the same value.
  const openedOn = await ctx.step('open', () => node);
  await ctx.waitForSignal('reply', { timeoutMs: 24 * 3_600_000 });
  ctx.emit(Resolved, { id, openedOn, resolvedOn: node });
});

export default fleet({ name: 'desk', agents: [support] });
