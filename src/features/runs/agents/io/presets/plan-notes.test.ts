import { expect, it } from 'vitest';
import { presetNotes } from './plan-notes.ts';
import { presetArgv } from './preset-command.ts';
import { findPreset } from './preset-table.ts';

const agent = (name, flags = [], attemptPrice = 1) => ({
  name,
  kind: 'preset',
  argv: presetArgv(findPreset(name), flags),
  attemptPrice,
});

it.each(['claude', 'gemini', 'qwen', 'copilot', 'opencode', 'pi'])(
  '%s without a sandbox gets a remedy that ends the note',
  (name) => {
    const [note] = presetNotes(agent(name), 'none');
    expect(note).toContain('cannot run the tests');
    const [, ...flags] = /--agent '(.*)'$/.exec(note)[1].split(' ');
    expect(presetNotes(agent(name, flags), 'none')).toEqual([]);
    expect(presetNotes(agent(name), 'full')).toEqual([]);
  },
);

it.each(['codex', 'aider'])('%s does not depend on the sandbox', (name) => {
  expect(presetNotes(agent(name), 'none')).toEqual([]);
});

it('qwen at token prices has calls that no limit counts', () => {
  expect(presetNotes(agent('qwen', [], null), 'full')).toEqual([
    expect.stringContaining('side requests'),
  ]);
});
