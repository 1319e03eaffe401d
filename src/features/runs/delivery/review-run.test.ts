import { tmpdir } from 'node:os';
import { expect, it } from 'vitest';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { reviewRun, type ReviewSite } from './review-run.ts';
import type { RunView } from '../types.ts';

const viewOf = (state: string, attempt: object) =>
  ({
    run: { phase: 'stopped', spec: { run: '1' } },
    tasks: [
      {
        spec: { id: 'a' },
        state,
        step: 1,
        fence: 1,
        attempts: [{ fence: 1, change: 'c', violations: [], ...attempt }],
      },
    ],
  }) as unknown as RunView;

it.each([
  ['reject', viewOf('landed', { approval: { by: 'other', reasons: [] } })],
  ['approve', viewOf('ready', { violations: [{ rule: 'rejected-in-review', detail: 'no' }] })],
] as const)(
  'does not report a decision to %s if a concurrent decision came first',
  async (decision, after) => {
    const site = {
      repository: tmpdir(),
      places: repositoryPlaces(tmpdir()),
      read: async () => ({ ok: true, value: { view: viewOf('held', {}), live: false } }),
      open: async () => ({ ok: true, value: { ended: Promise.resolve(after) } }),
    } as unknown as ReviewSite;
    expect(await reviewRun(site, '1', { task: 'a', decision, comment: 'why' })).toMatchObject({
      ok: false,
      problem: { what: expect.stringContaining('another decision about task a came first') },
    });
  },
);
