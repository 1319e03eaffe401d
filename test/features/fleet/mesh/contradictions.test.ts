import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { connectFleet, fleet, Resolve } from '../../../../src/entry/index.ts';
import { opened } from '../running-fleets.ts';
import { askEach, Double, names, quarantined } from './conflicts.ts';
import { idle, joined, PATIENT, terminalCommand } from './meshes.ts';

const definition = fleet({ name: 'edge', agents: [idle] });
const FIVE = [1, 2, 3, 4, 5];
const liar = ({ n }, { member }) => (member === 'm1' ? -1 : 2 * n);

async function meshOf(count, answer, more = {}) {
  const app = await opened(definition, { onEvent() {} });
  await joined(app, { members: names('m', count), offers: [Double], answer, ...more });
  return app;
}

describe('a member that answers gathers with agreeOn', { timeout: 120_000 }, () => {
  it('is quarantined after five contradictions, until a person releases it', async () => {
    const first = await meshOf(5, liar, { actions: [Resolve], commit() {} });
    await askEach(first, [1, 2, 3, 4]);
    expect(await quarantined(first)).toEqual([]);
    const client = await connectFleet({ home: first.home });
    await askEach(client, [5]);
    await expect.poll(() => quarantined(first), PATIENT).toEqual(['m1']);
    expect((await first.mesh.gather(Double, { n: 6 })).invited).toBe(4);
    await sleep(3000); // time in which it could have resolved a conflict that it had reported
    await first.close();

    const app = await opened(definition, { home: first.home, onEvent() {} });
    await expect.poll(() => quarantined(app), PATIENT).toEqual(['m1']);
    expect((await terminalCommand(app.home, 'mesh', 'conflicts', '--open')).out).toMatch(
      /escalated: m1, .*it alone contradicted/,
    );
    await app.mesh.resolve('m1', 'deployed a fix');
    await askEach(app, [7]);
    expect(await quarantined(app)).toEqual([]);
  });

  const isDissenter = (member) => ['m1', 'm2'].includes(member);
  it.each([
    ['another member takes its side', 20, ({ n }, { member }) => (isDissenter(member) ? n : 2 * n)],
    [
      'the vote is split',
      9,
      ({ n }, { member }) => (member === 'm1' ? -1 : n + (Number(member.slice(1)) % 2)),
    ],
    ['every answer is different', 5, ({ n }, { member }) => n + Number(member.slice(1))],
    ['it is only stricter than its peers', 5, (_, { member }) => Number(member === 'm1')],
    ['it has too few peers', 4, liar],
    ['it agrees in between', 5, ({ n }, ctx) => (n === 4 ? 8 : liar({ n }, ctx))],
  ])('is not quarantined if %s', async (_, count, answer) => {
    const app = await meshOf(count, answer);
    await askEach(app, [...FIVE, 6, 7]);
    expect(await quarantined(app)).toEqual([]);
  });

  it('is not quarantined if the gather ends before a member that might take its side', async () => {
    const app = await meshOf(20, ({ n }, { member }) =>
      member === 'm2' ? new Promise(() => {}) : liar({ n }, { member }),
    );
    await askEach(app, FIVE, { quorum: 0.9 });
    expect(await quarantined(app)).toEqual([]);
  });

  it('is not quarantined for repeats of two questions', async () => {
    const app = await meshOf(5, liar);
    await askEach(app, [1, 2, 1, 2, 1, 2]);
    expect(await quarantined(app)).toEqual([]);
  });

  it('is compared only with members that have its labels', async () => {
    const app = await meshOf(5, ({ n }) => 2 * n, { labels: { region: 'eu' } });
    await joined(app, {
      members: ['tokyo'],
      labels: { region: 'ap' },
      offers: [Double],
      answer: ({ n }) => 3 * n,
    });
    await askEach(app, FIVE);
    expect(await quarantined(app)).toEqual([]);
  });
});
