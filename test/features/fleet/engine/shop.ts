/**
 * A shop whose process is killed: it prices and counts what is asked for, and notes outside under
 * which keys it asked for a price.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { agent, defineContract, fleet, Type } from 'skein';

const Data = Type.Object(
  { item: Type.String(), n: Type.Integer(), sum: Type.Integer() },
  { additionalProperties: false },
);
const terms = { orderingKey: 'item' };
const Asked = defineContract('shop.event.asked.v1', Data, terms);
const Priced = defineContract('shop.event.priced.v1', Data, terms);
const Billed = defineContract('shop.event.billed.v1', Data, terms);

const [home, count] = process.argv.slice(2) as [string, string];
const flow = await fleet({
  name: 'shop',
  inputs: [Asked],
  outputs: [Billed],
  agents: [
    agent(
      'price',
      { inputs: [Asked], outputs: [Priced] },
      async (asked, { emit, idempotencyKey, attempt }) => {
        appendFileSync(join(home, 'asked.log'), `${asked.n} ${idempotencyKey}\n`);
        if (asked.n % 7 === 0 && attempt === 1) throw new Error('the price list is being printed');
        emit(Priced, asked);
        emit(Priced, { ...asked, sum: 1 }); // two for one, so that a lost half would be seen
      },
    ),
    agent(
      'bill',
      { inputs: [Priced], outputs: [Billed], state: 0, maxAttempts: 1 },
      ({ item, n }, { emit, state, setState }) => {
        emit(Billed, { item, n, sum: state + n });
        setState(state + n);
      },
      {
        canary: {
          version: '2',
          share: 50,
          handler: () => Promise.reject(new Error('it was never tried before')),
        },
      },
    ),
  ],
  onOutput: () => void process.stdout.write('.'),
}).open({ home });
for (let n = 0; n < Number(count); n++) {
  await flow.send(Asked, { item: `i${n % 4}`, n, sum: 0 }, `ask ${n}`);
}
await flow.settled();
const said = [
  ...(await flow.outputs()),
  ...(await flow.outputs(100)),
  ...(await flow.outputs(200)),
];
process.stdout.write(
  `\n${JSON.stringify({ said: said.map(({ message }) => message.data), letters: await flow.deadLetters(), agents: (await flow.status()).agents })}\n`,
);
await flow.close();
