import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { TranscriptEntry } from './transcript/events.ts';
import { jsonFormat } from './transcript/formats.ts';
import { readUsage } from '../../../../../test/features/run/read-usage.ts';

test.each([
  ['copilot', 'copilot-jsonl', { tokens: null, cost: null }, { ok: false, text: "Tool 'Bash' does not exist." }],
  ['qwen', 'qwen-stream-json', { tokens: 2200, cost: null }, { ok: true, text: 'hi' }],
  ['pi', 'pi-jsonl', { tokens: 2200, cost: 12_000 }, { ok: true, text: 'hi\n' }],
] as const)('the output of %s gives its usage and its transcript', (name, kind, used, result) => {
  const stream = readFileSync(new URL(`./recordings/${name}.jsonl`, import.meta.url), 'utf8');
  expect(readUsage(kind, stream)).toMatchObject({ ...used, session: expect.any(String), said: 'Finished.', saidDone: true });
  const entries: TranscriptEntry[] = [];
  const read = jsonFormat(kind, { add: (entry) => entries.push(entry), delta: () => {} })!;
  for (const line of stream.trim().split('\n')) read(JSON.parse(line));
  expect(entries).toMatchObject([
    { type: 'tool-call', text: 'echo hi' },
    { type: 'tool-result', ...result },
    { type: 'message', text: 'Finished.' },
  ]);
});
