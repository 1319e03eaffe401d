import { expect, it } from 'vitest';
import { PAYLOAD_BYTES_MAX, PayloadTooLargeError } from '../../../../core/kernel/index.ts';
import { acceptPayload } from './payloads.ts';

it.each([
  [
    'the longest numbers',
    () =>
      Array.from(
        { length: Math.ceil(PAYLOAD_BYTES_MAX / 26) },
        () => -0.000_001_234_567_890_123_456_7,
      ),
  ],
  ['escaped characters', () => '\u0001'.repeat(Math.ceil(PAYLOAD_BYTES_MAX / 6))],
])('refuses a value of %s that is just over the payload limit', (_, make) => {
  expect(() => acceptPayload(make(), 'the value')).toThrow(PayloadTooLargeError);
});
