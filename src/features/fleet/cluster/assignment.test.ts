import { describe, expect, it } from 'vitest';
import { assignHosts } from './assignment.ts';

const makeHosts = (count) => Array.from({ length: count }, (_, index) => `h${index}`);
const makeNodes = (count, accepts) =>
  Array.from({ length: count }, (_, n) => ({ name: `n${n}`, state: 'up', nats: 'up', accepts }));
const toOwners = (plan) => [...plan].map(([host, node]) => ({ host, node }));
const unowned = (hosts) => hosts.map((host) => ({ host, node: null }));
const countLoads = (nodes, plan) =>
  nodes.map(({ name }) => [...plan.values()].filter((node) => node === name).length);

describe('assignHosts', () => {
  it('spreads hosts evenly over nodes, and moves only those that a joining node gains or a leaving node held', () => {
    for (const count of [1, 2, 5, 12, 13, 64]) {
      for (let size = 1; size <= 7; size++) {
        const hosts = makeHosts(count);
        const nodes = makeNodes(size + 1, hosts);
        for (const changing of nodes) {
          const rest = nodes.filter((node) => node !== changing);
          const before = assignHosts(rest, unowned(hosts));
          const joined = assignHosts(nodes, toOwners(before));
          const left = assignHosts(rest, toOwners(joined));
          for (const loads of [countLoads(nodes, joined), countLoads(rest, left)]) {
            expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(1);
          }
          const moved = hosts.filter((host) => before.get(host) !== joined.get(host));
          expect(moved.map((host) => joined.get(host))).toEqual(
            Array(Math.floor(count / (size + 1))).fill(changing.name),
          );
          expect(hosts.filter((host) => left.get(host) !== joined.get(host))).toEqual(moved);
          expect(assignHosts(nodes, toOwners(joined))).toEqual(joined);
        }
      }
    }
  });

  it('gives no host to a node that is draining or cannot run it, and uses a node without NATS only as a last resort', () => {
    const [a, b, c] = makeNodes(3, ['h0', 'h1']);
    const nodes = [
      { ...a, state: 'draining' },
      { ...b, nats: 'down', accepts: ['h0', 'h1', 'h2'] },
      c,
    ];
    const owners = ['n0', 'n1', 'n2', 'n2'].map((node, index) => ({ host: `h${index}`, node }));
    expect([...assignHosts(nodes, owners).values()]).toEqual(['n2', 'n2', 'n1', null]);
  });
});
