import { expect, test } from 'vitest';
import { moduleWork } from './work.ts';

const f = () => {};

test.for([
  [{ default: f, prepare: f }, false, true],
  [{ commit: f }, true, false],
  [{ default: { prepare: f, commit: f } }, true, false],
  [{ default: f, commit: f, abort: f }, true, true],
])('accepts an agent module that exports %o, and detects whether it uses two-phase commit', ([module, twoPhase, hasDefault]) => {
  expect(moduleWork('a.mjs', module).shape).toEqual({ twoPhase, hasDefault });
});

test.for([
  [{}, /a.mjs must default-export a function, or export a function commit .* exports nothing/],
  [{ default: null, prepare: f, comit: f }, /it exports default, prepare, comit/],
  [{ commit: f, abort: 1 }, /the export abort of a.mjs must be a function/],
])('refuses an agent module that exports %o', ([module, error]) => expect(() => moduleWork('a.mjs', module)).toThrow(error));
