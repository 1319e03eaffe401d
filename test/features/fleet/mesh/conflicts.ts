// Members that get into conflicts, and members that contradict their peers.
import { defineContract, Resolve, Type } from '../../../../src/entry/index.ts';
import { Switch } from './meshes.ts';

export const Double = defineContract('double', Type.Object({ n: Type.Integer() }), {
  result: Type.Integer(),
});
export const WHOLE = { agreeOn: (answer) => answer };

/** The `stale` members reject every switch until they have committed `Resolve`. */
export function repairable(...stale: string[]) {
  const broken = new Set(stale);
  const resolved = [];
  const versions = new Map();
  const handlers = {
    prepare: (_payload, ctx) =>
      ctx.type === Switch.type && broken.has(ctx.member) && ctx.conflict('ann has a secret'),
    commit(payload, _prepared, { member, type }) {
      if (type === Switch.type) return void versions.set(member, payload.version);
      resolved.push({ member, ...payload });
      broken.delete(member);
    },
  };
  return { resolved, versions, handlers, options: { actions: [Switch, Resolve], ...handlers } };
}

export function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i + 1}`);
}

export async function quarantined({ mesh }) {
  return (await mesh.members()).flatMap(({ name, state }) => (state === 'up' ? [] : name));
}

export async function askEach({ mesh }, numbers: number[], options = {}) {
  for (const n of numbers) await mesh.gather(Double, { n }, { ...WHOLE, ...options });
}
