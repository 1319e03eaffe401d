import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { TranscriptEntry } from './transcript/events.ts';
import { jsonFormat } from './output-formats.ts';
import { readUsage } from '../../../../../test/features/runs/read-usage.ts';

test.each([
  [
    'copilot',
    'copilot-jsonl',
    { tokens: null, cost: null },
    { ok: false, text: "Tool 'Bash' does not exist." },
  ],
  ['qwen', 'qwen-stream-json', { tokens: 2200, cost: null }, { ok: true, text: 'hi' }],
  ['pi', 'pi-jsonl', { tokens: 2200, cost: 12_000 }, { ok: true, text: 'hi\n' }],
] as const)(
  'parses the usage and the transcript from recorded output of %s',
  (name, kind, used, result) => {
    const stream = readFileSync(new URL(`./recordings/${name}.jsonl`, import.meta.url), 'utf8');
    expect(readUsage(kind, stream)).toMatchObject({
      ...used,
      session: expect.any(String),
      said: 'Finished.',
      saidDone: true,
    });
    const entries: TranscriptEntry[] = [];
    const read = jsonFormat(kind, { add: (entry) => entries.push(entry), delta: () => {} })!;
    for (const line of stream.trim().split('\n')) read(JSON.parse(line));
    expect(entries).toMatchObject([
      { type: 'tool-call', text: 'echo hi' },
      { type: 'tool-result', ...result },
      { type: 'message', text: 'Finished.' },
    ]);
  },
);

test.each([
  ['claude.jsonl', 'claude-stream-json', 'claude-sonnet'],
  ['gemini.jsonl', 'gemini-json', 'gemini-pro'],
  ['gemini-document.txt', 'gemini-json', 'gemini-pro'],
  ['aider.txt', 'aider-text', 'sonnet'],
  ['copilot.jsonl', 'copilot-jsonl', 'claude-sonnet-4-5'],
  ['qwen.jsonl', 'qwen-stream-json', 'claude-sonnet-4-5'],
  ['pi.jsonl', 'pi-jsonl', 'claude-opus-5-5'],
  ['codex.jsonl', 'codex-jsonl', undefined],
] as const)(
  'reads the model name, if there is one, from the recorded agent output %s',
  (file, kind, model) => {
    expect(
      readUsage(kind, readFileSync(new URL(`./recordings/${file}`, import.meta.url), 'utf8')).model,
    ).toBe(model);
  },
);

test("an attempt's model name ignores sub-agents, the CLI's synthetic messages and overlong names", () => {
  const events = [
    { model: 'opus' },
    { model: 'haiku', parent: 'toolu_1' },
    { model: '<synthetic>' },
    { model: 'm'.repeat(129) },
  ];
  const lines = events.map(({ model, parent }) =>
    JSON.stringify({ type: 'assistant', parent_tool_use_id: parent, message: { model } }),
  );
  expect(readUsage('claude-stream-json', lines.join('\n')).model).toBe('opus');
});
