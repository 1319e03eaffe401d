import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

it.each(['ai-sdk', 'openai-agents'])(
  'the chat of examples/%s has at most 25 lines of 100 columns, and no cast',
  (name) => {
    const text = readFileSync(
      new URL(`../../../../examples/${name}/chat.ts`, import.meta.url),
      'utf8',
    );
    const lines = text.trimEnd().split('\n');
    expect(lines.length).toBeLessThanOrEqual(25);
    expect(lines.filter((line) => line.length > 100)).toEqual([]);
    expect(text).not.toMatch(/\bas\b|\bany\b|@ts-|\w!/);
  },
);
