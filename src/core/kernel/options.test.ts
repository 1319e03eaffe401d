import { describe, expect, it } from 'vitest';
import {
  ClosedError,
  InvalidDataError,
  InvalidOptionError,
  SkeinError,
  StorageError,
} from './errors.ts';
import { checkOptions, is } from './options.ts';

const RULES = {
  name: is.required(is.text),
  maxAttempts: is.integer(1, 100),
  order: is.oneOf('key', 'all'),
  scopes: is.listOf(is.text, 0, 2),
  slo: is.shape({ p95: is.required(is.number(0)) }),
};

describe('checkOptions', () => {
  it('accepts valid options, and treats undefined as absent', () => {
    expect(() =>
      checkOptions(
        'open',
        { name: 'a', order: undefined, other: undefined, slo: { p95: 0.5 } },
        RULES,
      ),
    ).not.toThrow();
  });

  it.each([
    [null, 'the options must be an object, got null'],
    [{}, '"name" is required'],
    [{ name: 'a', maxAtempts: 1 }, 'unknown option "maxAtempts"; did you mean "maxAttempts"?'],
    [
      { name: 'a', constructor: 1 },
      'unknown option "constructor"; the options are name, maxAttempts, order, scopes, slo',
    ],
    [
      { name: 'a', maxAttempts: Infinity },
      '"maxAttempts" must be an integer from 1 to 100, got Infinity',
    ],
    [{ name: 'a', order: Symbol('key') }, '"order" must be one of "key", "all", got Symbol(key)'],
    [{ name: 'a', scopes: ['a', 1n] }, '"scopes[1]" must be a non-empty string, got 1n'],
    [{ name: 'a', scopes: ['a', 'b', 'c'] }, '"scopes" must have at most 2 items, got 3'],
    [{ name: 'a', slo: { p95: '1' } }, '"slo.p95" must be a number of at least 0, got "1"'],
  ])(
    'throws an error that names the invalid option and what is wrong with it (case %#)',
    (options, problem) => {
      expect(() => checkOptions('open', options, RULES)).toThrow(
        new InvalidOptionError(`open: ${problem}`),
      );
    },
  );
});

describe('an error', () => {
  it('about an invalid option is an instance of SkeinError and TypeError, but not of InvalidDataError', () => {
    const error = new InvalidOptionError('wrong');
    expect([SkeinError, TypeError, InvalidDataError].map((kind) => error instanceof kind)).toEqual([
      true,
      true,
      false,
    ]);
    const others = [new ClosedError('closed'), new TypeError('other'), null];
    expect(others.map((each) => each instanceof SkeinError)).toEqual([true, false, false]);
  });

  it('of storage is retryable only when the disk is full', () => {
    expect(new StorageError('', { cause: { code: 'ENOSPC' } })).toMatchObject({
      code: 'disk-full',
      retryable: true,
    });
    expect(new StorageError('', { cause: { code: 'EIO' } })).toMatchObject({
      code: 'storage',
      retryable: false,
    });
  });
});
