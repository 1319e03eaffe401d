import { expect, it } from 'vitest';
import { ClosedError, InvalidDataError } from '../../../core/kernel/index.ts';
import { inputRejection, withRejection } from '../engine/client/input-rejection.ts';
import { decodeError, encodeError } from './wire.ts';

const received = (error) => decodeError(JSON.parse(JSON.stringify(encodeError(error))));

it.each([
  ['closing', new ClosedError('no')],
  ['contract', new InvalidDataError('no')],
  [undefined, new ClosedError('a step accepts no more inputs')],
])('keeps the rejection %s of an input across a socket', (rejection, error) => {
  expect(inputRejection(received(withRejection(error, rejection)))).toBe(rejection);
});

it.each(['a.v1 is not an input of this flow', 'a.v1 is offered by both a and b'])(
  'recognizes a refused contract in an error of 0.7.0: %s',
  (message) => {
    const error = decodeError({ code: 'invalid-data', message, retryable: false });
    expect(inputRejection(error)).toBe('contract');
  },
);
