// The policy gate's signature on an order, embedded and in a cluster. `newPlace` returns one of
// `places.ts`.
import { expect, it } from 'vitest';
import {
  agent,
  approvalKey,
  defineContract,
  fleet,
  PENDING_APPROVAL,
  trading,
  Type,
  verifyApproval,
} from '../../../src/entry/index.ts';
import { until } from '../../support/poll.ts';

const { RouteIntent: Route } = trading;
export const Place = defineContract('place', Type.Unknown());
const ORDER = {
  order_id: 'a',
  symbol: 'X',
  side: 'BUY',
  size: '9',
  time_in_force: 'DAY',
  routing_plan: [{ venue: 'v', weight: '1' }],
};

export async function openDesk(where, options = {}) {
  const received = [];
  const guard = agent('guard', { inputs: [Place], outputs: [Route] }, (order, ctx) =>
    ctx.emit(Route, { ...ORDER, ...order }),
  );
  const execution = agent('execution', { inputs: [Route] }, async (order, ctx) => {
    const isValid = verifyApproval(order, await approvalKey(ctx));
    await ctx.step('note', () => received.push({ order, isValid }));
  });
  const app = await where.open(
    fleet({
      name: 'desk',
      agents: [guard, execution],
      rules: [{ kind: 'message', name: Route.type }],
      ...options,
    }),
  );
  const place = async (order) => {
    const count = received.length;
    await app.send(Place, order);
    await until(() => received.length > count);
    return received.at(-1);
  };
  return { app, place, received };
}

export function orderApprovalTests(newPlace) {
  const open = async (options) => openDesk(await newPlace(), options);

  it('signs an order that passes the gate, and exactly that order', async () => {
    const { app, place } = await open();

    const { order, isValid } = await place({ approval: PENDING_APPROVAL });

    const key = await app.approvalKey();
    expect(isValid).toBe(true);
    expect(verifyApproval(order, key)).toBe(true);
    expect(verifyApproval({ ...order, size: '90' }, key)).toBe(false);
    expect(
      verifyApproval(
        { ...order, approval: { ...order.approval, policy_hash: 'f'.repeat(64) } },
        key,
      ),
    ).toBe(false);
    expect(verifyApproval(order, await (await open()).app.approvalKey())).toBe(false);
    expect(() => verifyApproval(order, app.approvalKey())).toThrow('awaited');
  });

  it('signs the named field of any gated contract, for that contract only', async () => {
    const schema = Type.Object({ cents: Type.Number(), proof: Type.Unknown() });
    const Pay = defineContract('pay', schema, { risk: 'gated', approval: 'proof' });
    const Refund = defineContract('refund', schema, { risk: 'gated', approval: 'proof' });
    let payment;
    const till = agent('till', { inputs: [Place], outputs: [Pay] }, (cents, ctx) =>
      ctx.emit(Pay, { cents, proof: PENDING_APPROVAL }),
    );
    const bank = agent('bank', { inputs: [Pay] }, (data) => void (payment = data));
    const place = await newPlace();
    const rules = [{ kind: 'message', name: Pay.type }];
    const app = await place.open(fleet({ name: 'desk', agents: [till, bank], rules }));

    await app.send(Place, 5);
    await until(() => payment !== undefined);

    const key = await app.approvalKey();
    expect(verifyApproval(payment, key, Pay)).toBe(true);
    expect(verifyApproval({ ...payment, cents: 500 }, key, Pay)).toBe(false);
    expect(verifyApproval(payment, key, Refund)).toBe(false);
    expect(() => verifyApproval(payment, key, Place)).toThrow('lacks the option approval');
    expect(() => defineContract('open', schema, { approval: 'proof' })).toThrow(
      "approval needs risk: 'gated'",
    );
  });

  it('delivers an invented or a copied approval unchanged, and neither verifies', async () => {
    const { place } = await open();
    const { order: real } = await place({ approval: PENDING_APPROVAL });
    const invented = { ...PENDING_APPROVAL, decision_id: 'mine' };

    expect(await place({ order_id: 'b', approval: invented })).toMatchObject({
      order: { approval: invented },
      isValid: false,
    });
    expect((await place({ order_id: 'c', approval: real.approval })).isValid).toBe(false);
  });

  it('limits the size, which is decimal text, as a number', async () => {
    const policy = `@id("size") forbid (principal, action == Action::"${Route.type}", resource)
      when { context.input.size.greaterThan(decimal("5.0")) };`;
    const { app, place, received } = await open({ policy });

    await app.send(Place, { order_id: 'large', size: '10', approval: PENDING_APPROVAL });
    await place({ size: '4.5', approval: PENDING_APPROVAL });

    await expect.poll(async () => (await app.deadLetters())[0]?.detail).toContain('size');
    expect(received.map(({ order }) => order.size)).toEqual(['4.5']);
  });

  it('signs an order that needs a person only once it is approved', async () => {
    const policy =
      '@id("ask") @approval("a person decides") forbid (principal, action == Action::"order.intent.route.v2", resource);';
    const { app, received } = await open({ policy });
    await app.send(Place, { approval: PENDING_APPROVAL });
    await until(async () => (await app.approvals()).length === 1);
    const [request] = await app.approvals();
    expect(request.data.approval).toEqual(PENDING_APPROVAL);

    await app.approve(request.id);

    await until(() => received.length === 1);
    expect(received[0].isValid).toBe(true);
  });
}
