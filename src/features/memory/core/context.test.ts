import { expect, it } from 'vitest';
import { buildContext } from './context.ts';

const known = {
  scope: 'agent/ann',
  type: 'semantic',
  author: 'agent:a/ann',
  status: 'reported',
  at: 0,
  contested: false,
  why: '',
} as const;

it('names who said it, not who took it over, and tells what did not fit', () => {
  const found = [
    { ...known, id: 'a.1', text: 'the parser is fine', from: 'agent:a/ben', confidence: 700 },
    { ...known, id: 'a.2', text: 'ä'.repeat(200), confidence: 500 },
    { ...known, id: 'a.3', text: 'port 80', status: 'observed', contested: true, confidence: 955 },
  ] as const;
  expect(buildContext(64, [], found)).toEqual({
    text: 'Known\n- the parser is fine (agent:a/ben, reported, 70 %)\n- port 80 (agent:a/ann, observed, 96 %; contested)\n',
    tokens: 36,
    engrams: ['a.1', 'a.3'],
    left: 1,
  });
});
