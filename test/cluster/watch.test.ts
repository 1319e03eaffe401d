import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { LocalForge } from '../../examples/watch/local-forge.ts';
import { readCaller } from '../../src/features/runs/caller.ts';
import { repositoryPlaces } from '../../src/runtime/embedded/places.ts';
import { watchFleet } from '../../src/entry/index.ts';
import { git } from '../features/runs/repositories.ts';
import { isRunning, scene } from '../operations/coding/scene.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the watch service',
  { timeout: 400_000 },
  () => {
    const servers = useCluster();

    it('stops a closed ticket on any node, and finishes a ticket whose node has gone', async () => {
      const { at, origin, starts, clone } = scene();
      const cluster = await servers.create({ partitions: 4 });
      const local = new LocalForge(origin, () => ({
        name: 'ci',
        state: 'passed',
        summary: '',
        url: '',
      }));
      const statuses = [];
      const open = (node) => {
        const settings = {
          base: 'main',
          agent: 'script',
          request: { sandbox: false },
          merge: 'approved',
          intervalMs: 500,
        };
        const services = { tickets: local.tracker, forge: local.forge, people: ['owner'] };
        const onStatus = ({ ticket, state }) => statuses.push(`${ticket} ${state}`);
        return cluster.open(
          watchFleet({ repository: clone(), ...settings, ...services, onStatus }),
          { node },
        );
      };
      const ticket = (word) => {
        const id = local.open('owner', 'Add a word');
        local.tickets.get(id).text = `USE ${word}`;
        return id;
      };
      const reaches = (status) =>
        expect.poll(() => statuses.at(-1), { timeout: 120_000 }).toBe(status);

      const first = await open('a');
      const kept = ticket('alpha');
      await reaches(`${kept} in-review`);
      await open('b');
      writeFileSync(at('gate'), '');
      const closed = ticket('never');
      await expect.poll(() => starts().length, { timeout: 120_000 }).toBeGreaterThan(1);
      local.tickets.get(closed).isActive = false;
      await reaches(`${closed} stopped`);
      await until(() => !starts().some(isRunning));
      rmSync(at('gate'));

      await first.close();
      local.say(kept, 'owner', '/skein one more word\nUSE beta');
      await reaches(`${kept} working`);
      await reaches(`${kept} in-review`);
      local.say(kept, 'owner', '', { review: 'approved' });
      await reaches(`${kept} merged`);
      expect(git(origin, 'show', 'main:notes')).toBe('one\nalpha\nbeta');
      expect(local.pulls.size).toBe(1);
    });

    it('puts the decisions of a blocking ticket, merged on another node, in the prompt of the ticket that it blocked', async () => {
      const { at, origin, clone } = scene();
      appendFileSync(
        at('agent.sh'),
        `\necho '<decisions>[{"decision": "Use '"$word"'"}]</decisions>'`,
      );
      const cluster = await servers.create({ partitions: 2 });
      const local = new LocalForge(origin, () => ({
        name: 'ci',
        state: 'passed',
        summary: '',
        url: '',
      }));
      const statuses = [];
      const open = (node, repository) => {
        const settings = {
          base: 'main',
          agent: 'script',
          request: { sandbox: false },
          merge: 'approved',
          intervalMs: 500,
        };
        const services = { tickets: local.tracker, forge: local.forge, people: ['owner'] };
        const onStatus = ({ ticket, state }) => statuses.push(`${ticket} ${state}`);
        return cluster.open(watchFleet({ repository, ...settings, ...services, onStatus }), {
          node,
        });
      };
      const reaches = (status) =>
        expect.poll(() => statuses, { timeout: 120_000 }).toContain(status);

      const repository = clone();
      const first = await open('a', repository);
      const blocker = local.open('owner', 'Add a word');
      local.tickets.get(blocker).text = 'USE alpha';
      await reaches(`${blocker} in-review`);
      local.say(blocker, 'owner', '', { review: 'approved' });
      await reaches(`${blocker} merged`);
      await until(() => readCaller(repositoryPlaces(repository), '1').isReleased);
      await first.close();
      await open('b', clone());
      const dependent = local.open('owner', 'Add another word');
      Object.assign(local.tickets.get(dependent), { text: 'USE beta', closedBlockers: [blocker] });
      await reaches(`${dependent} in-review`);
      expect(readFileSync(at('prompt'), 'utf8')).toContain('decided "Use alpha"');
    });
  },
);
