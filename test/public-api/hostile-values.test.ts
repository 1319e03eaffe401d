import { describe, expect, it } from 'vitest';
import { SEED } from '../seeds.ts';
import type { Report } from './program.ts';
import { runProgram } from './run.ts';
import { OPENERS } from './subjects.ts';

/**
 * These, or some of their methods, reject an argument of the wrong type with a plain `TypeError`
 * that does not name it.
 */
const UNTYPED_REJECTIONS = new Set('readCard forgetMemory'.split(' '));

function expectSurvived({ calls, crashes, broken }: Report) {
  expect(calls).toBeGreaterThan(5);
  expect([...crashes, ...broken], `seed ${SEED}`).toEqual([]);
}

describe('no hostile value crashes the process', { timeout: 600_000 }, () => {
  it('as an argument of a function', () => {
    const report = runProgram('functions');
    expectSurvived(report);
    expect(
      Object.entries(report.unclear).filter(([name]) => !UNTYPED_REJECTIONS.has(name)),
    ).toEqual([]);
  });

  it.each(Object.keys(OPENERS))('as an option of %s, which names what is wrong', (subject) => {
    const report = runProgram('options', subject);
    expectSurvived(report);
    expect(report.unclear).toEqual({});
  });

  it.each(Object.keys(OPENERS))('as an argument of a method of what %s returns', (subject) => {
    const report = runProgram('methods', subject);
    expectSurvived(report);
    expect(UNTYPED_REJECTIONS.has(subject) ? {} : report.unclear).toEqual({});
  });

  it('from a handler or a listener', () => expectSurvived(runProgram('handlers')));
});
