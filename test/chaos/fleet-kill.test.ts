/** A real fleet under load, killed with SIGKILL at seeded moments. `SKEIN_KILLS` sets how often. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import {
  decideApproval,
  readApprovals,
  pendingApprovals,
} from '../../src/features/fleet/engine/approvals/approval-store.ts';
import { seededRandom } from '../../src/core/kernel/index.ts';
import { scaled } from '../seeds.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const KILLS = Number(process.env.SKEIN_KILLS ?? scaled(4, 120));
const FLEET = join(import.meta.dirname, '../fixtures/payment-fleet.ts');

it(
  'a killed fleet loses no acknowledged message and repeats no stored step or approval request',
  { timeout: 1_800_000 },
  async ({ annotate }) => {
    await annotate('kills a real process again and again');
    const top = temporaryDirectory('fleet-kill');
    const [home, log] = [join(top, '.skein'), join(top, 'log')];
    writeFileSync(log, '');
    const start = (mode) =>
      spawn(process.execPath, [FLEET, home, log, mode], { stdio: ['ignore', 'pipe', 'inherit'] });
    const random = seededRandom('fleet-kill');
    const requests = new Map();
    const approve = async (share) => {
      for (const { id, data } of pendingApprovals(readApprovals(home).flows)) {
        requests.set(data.n, (requests.get(data.n) ?? new Set()).add(id));
        if (random.chance(share)) {
          expect(await decideApproval(home, id, 'approve')).toMatchObject({ ok: true });
        }
      }
    };

    const acknowledgements = () => readFileSync(log, 'utf8').split('acknowledged ').length;
    for (let kill = 0; kill < KILLS; kill++) {
      const before = acknowledgements();
      const child = start('load');
      const exited = once(child, 'exit');
      await Promise.race([once(child.stdout, 'data'), exited]);
      // Every other process gets some work done however slow the machine is. The rest may die while
      // they recover.
      if (kill % 2 === 0) {
        while (child.exitCode === null && acknowledgements() < before + 5) await sleep(10);
      }
      await sleep(random.below(500));
      child.kill('SIGKILL');
      expect((await exited)[1]).toBe('SIGKILL');
      await approve(0.5);
    }
    const last = start('finish');
    const printed = text(last.stdout);
    while (last.exitCode === null && last.signalCode === null) {
      await Promise.all([approve(1), sleep(200)]);
    }
    const { outputs, deadLetters } = JSON.parse((await printed).split('\n')[1]);

    const lines = readFileSync(log, 'utf8').split('\n');
    const after = (word) =>
      lines
        .filter((line) => line.startsWith(`${word} `))
        .map((line) => line.slice(word.length + 1));
    const repeated = (list) =>
      [...Map.groupBy(list, String)].filter(([, all]) => all.length > 1).map(([one]) => one);
    const stored = new Set();
    const ranAgain = lines.filter((line) => {
      const [word, name] = line.split(' ');
      if (word === 'stored') stored.add(name);
      return word === 'begin' && stored.has(name);
    });
    const acknowledged = after('acknowledged').map(Number);
    const paid = new Set(outputs);
    expect(acknowledged.length).toBeGreaterThan(2 * KILLS);
    expect({
      deadLetters,
      lost: acknowledged.filter((n) => !paid.has(n)),
      paidTwice: repeated(outputs),
      ranAgain,
      askedTwice: [
        ...repeated(after('asked')),
        ...[...requests].filter(([, ids]) => ids.size > 1).map(([n]) => n),
      ],
      paidWithoutApproval: outputs.filter((n) => n % 25 === 0 && !requests.has(n)),
    }).toEqual({
      deadLetters: [],
      lost: [],
      paidTwice: [],
      ranAgain: [],
      askedTwice: [],
      paidWithoutApproval: [],
    });
    await annotate(
      `${KILLS} kills, ${acknowledged.length} orders, ${requests.size} approvals, ${repeated(after('begin')).length} steps cut off`,
    );
  },
);
