// A fleet whose policy compares trust levels, for the embedded and the cluster tests.
import { expect } from 'vitest';
import { defineContract, Type } from '../../../../src/entry/index.ts';
import { shard } from '../../../../src/entry/shards.ts';

const Erase = defineContract('erase', Type.Object({}));
const Clean = defineContract('clean', Type.Object({ team: Type.String() }));
const caller = (team, options) =>
  shard(team, { offers: [Clean], scope: { team }, ...options }, (_, ctx) => ctx.call(Erase, {}));

export const TRUSTING = {
  name: 'ops',
  agents: [
    shard('data', { offers: [Erase], trust: 7 }, () => 'erased'),
    caller('admin', { trust: 7 }),
    caller('web', { trust: 6 }),
    caller('guest'),
  ],
  policy: `forbid (principal, action == Action::"${Erase.type}", resource) when { principal.trust < resource.trust };
    forbid (principal, action, resource) when { principal.trust < 1 || resource.trust < 1 };`,
};

export async function expectTrustLevels(app) {
  expect(await app.call(Clean, { team: 'admin' })).toBe('erased');
  for (const team of ['web', 'guest']) {
    await expect(app.call(Clean, { team })).rejects.toThrow(/data failed.*polic/);
  }
  await expect(app.call(Erase, {})).rejects.toThrow(/data failed.*polic/);
}
