import { expect, it } from 'vitest';
import { formatEntry } from './entry-text.ts';

const attempt = { run: '1', task: 'a', fence: 2, agent: 'claude', change: 'f'.repeat(40) };
const reasons = [
  { kind: 'lock-file', detail: 'package-lock.json changed' },
  { kind: 'ci-file', detail: 'ci.yml changed' },
];

it.each([
  [
    { ...attempt, held: reasons },
    'attempt 2 held for review: package-lock.json changed (lock-file); ci.yml changed (ci-file)',
  ],
  [
    { ...attempt, by: 'ann', comment: '', approved: reasons.slice(1) },
    'attempt 2 approved by ann: ci.yml changed (ci-file)',
  ],
  [
    { ...attempt, by: 'ann', comment: 'too wide', refused: ['rejected-in-review'] },
    'attempt 2 rejected by ann ("too wide"): rejected-in-review',
  ],
  [
    { ...attempt, refused: ['test-failed', 'outside-claim'] },
    'attempt 2 rejected: test-failed; outside-claim',
  ],
  [{ ...attempt, reviewer: 'codex', hold: null }, 'attempt 2 passed by reviewer codex'],
  [
    { ...attempt, reviewer: 'codex', hold: 'it drops a guard' },
    'attempt 2 held by reviewer codex: it drops a guard',
  ],
  [
    { agent: 'triage', said: [{ type: 'a.v1', n: 1 }, 'b'], red: [], gone: null },
    'agent triage, said (type a.v1, n 1; b), red none',
  ],
])(
  'formats a ledger entry about a decision as readable text, never as JSON (case %#)',
  (body, text) => {
    expect(formatEntry('decision', body)).toBe(text);
  },
);

it('formats an effect or cost ledger entry with arbitrary fields as a list of names and values', () => {
  expect(formatEntry('effect', { order: 7, filled: true })).toBe('order 7, filled true');
  expect(formatEntry('cost', { usd: 3 })).toBe('usd 3');
});

it("shows a notice in place of a ledger entry's body if the body was erased", () => {
  expect(formatEntry('decision', null)).toBe('the body of this entry was erased');
});

it("formats a dead letter's ledger entry with its id, type and reason, and without internal fields", () => {
  const body = {
    letter: 'own/1',
    type: 'a.v1',
    room: 'flow',
    gated: false,
    reason: 'failed',
    detail: 'it threw',
  };
  expect(formatEntry('input.refused', body)).toBe('dead letter own/1 of a.v1: it threw (failed)');
  expect(formatEntry('decision', { letter: 'own/1', done: 'retried', by: 'ops' })).toBe(
    'dead letter own/1 retried by ops',
  );
});
