import { expect, test } from 'vitest';
import { jsonArgument } from './running-fleet.ts';

test.each(['9007199254740993', '{"ids":[-12345678901234567890]}', '1e999'])(
  'refuses the JSON argument %s, whose number would lose precision when parsed',
  async (text) => {
    expect(JSON.stringify(await jsonArgument(text))).toContain('the data cannot be sent');
  },
);

test.each(['9007199254740992', '19.99', '1e21', '"9007199254740993"'])(
  'accepts the JSON argument %s, which parses without loss',
  async (text) => {
    expect(await jsonArgument(text)).toEqual({ ok: true, value: JSON.parse(text) });
  },
);
