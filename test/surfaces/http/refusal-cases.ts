// An action that a halt or a role refuses changes no record, on every deployment. The fleet is
// `shop()`.
import { expect, it } from 'vitest';
import { Order, order, PATIENT } from './search-shop.ts';

export function refusalCases(setting: () => { api; app; world }) {
  /** Makes a dead letter. `records` reads everything that the API tells about it. */
  async function deadLetter(cart) {
    const { api, app } = setting();
    const id = await order(app, cart, 'fail');
    const plan = async () => (await api.get(`/dead-letters/plan?key=${cart}`)).body.letters;
    await expect.poll(plan, PATIENT).toHaveLength(1);
    const letters = await plan();
    const path = `/dead-letters/${encodeURIComponent(letters[0].host)}/${encodeURIComponent(letters[0].key)}`;
    const records = async () => ({
      letter: (await api.get(path)).body,
      events: (await api.get(`/fleets/shop/messages/${id}/timeline`)).body.items.map(
        ({ id: event, status }) => [event, status],
      ),
    });
    const before = await records();
    expect(before.letter.detail).toContain('courier answered 503');
    return { id, letters, path, records, before };
  }

  it('changes nothing for a person who lacks the role', async () => {
    const { api, app } = setting();
    const { letters, path, records, before } = await deadLetter('role');
    const waiting = await order(app, 'role-wait', 'wait');
    const actions = [
      [`${path}/retry`],
      [`${path}/drop`],
      ['/dead-letters/retry', { letters }],
      ['/dead-letters/drop', { letters }],
      [`/fleets/shop/messages/${waiting}/cancel`],
      [`/fleets/shop/messages/${waiting}/signals/go`],
      ['/fleets/shop/users/forget', { user: 'role@example.com' }],
      ['/halts'],
    ];
    for (const [action, body = {}] of actions) {
      expect((await api.post(action, body, { as: 'viewer,approver' })).status, action).toBe(403);
    }
    expect(await records()).toEqual(before);
    expect((await api.get(`/fleets/shop/messages/${waiting}/result`)).body.state).toBe('pending');
    expect((await api.get('/halts')).body.items).toEqual([]);
  });

  it.each([
    ['FROZEN', 'global'],
    ['HALTED', 'agent/shop:ship'],
    ['REDUCING', 'host/flow/shop'],
    ['HALTED', 'global'],
  ])(
    'refuses a retry while %s applies to %s, and leaves the dead letter and its timeline',
    async (level, scope) => {
      const { api, app } = setting();
      const { letters, path, records, before } = await deadLetter(`${level}-${scope.length}`);
      const halt = (await api.post('/halts', { level, scope })).body;

      for (const action of [`${path}/retry`, `${path}/retry?restart=true`]) {
        const { status, body } = await api.post(action);
        expect(status).toBe(409);
        expect(body.step).toEqual({ action: 'lift-halt' });
        expect(body.detail).not.toContain('host.intent');
      }
      expect((await api.post('/dead-letters/retry', { letters })).body).toMatchObject({
        settled: [],
        failed: letters,
      });
      await expect(app.retry(letters[0].key)).rejects.toMatchObject({ reason: 'halted' });
      expect(await records()).toEqual(before);

      expect((await api.post(`/halts/${encodeURIComponent(halt.id)}/resume`, {})).status).toBe(200);
      await expect.poll(async () => (await api.post(`${path}/retry`)).status, PATIENT).toBe(200);
      const retries = async () =>
        (await records()).events.filter(([, status]) => status === 'retried').length;
      await expect.poll(retries, PATIENT).toBeGreaterThan(0);
    },
  );

  it("names the fields that violate a message's contract", async () => {
    const data = { email: 'a@example.com', cart: 7 };
    const { body } = await setting().api.post('/fleets/shop/messages', {
      contract: Order.type,
      data,
    });
    expect(body.fields).toEqual([
      { path: '/does', problem: 'is missing' },
      { path: '/cart', problem: 'must be text' },
    ]);
  });
}
