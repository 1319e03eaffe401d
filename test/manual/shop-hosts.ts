/** A program for two hosts over NATS: `till` sends a sale, and `office` prints the sum. */
export const SHOP_HOSTS = `import { defineContract, type Effects, hostAddress, openHost, type Actor, type ActorInput, type StoredRecord, Type } from 'skein';

const Sale = Type.Object({ amount: Type.Integer() }, { additionalProperties: false });
const Sell = defineContract('shop.intent.sell.v1', Sale);
const Sold = defineContract('shop.event.sold.v1', Sale);

class Till implements Actor {
  readonly name = 'till';
  readonly recordVersion = 1;
  readonly contracts = [Sell];
  load(): void {}
  handle(input: ActorInput, _: unknown, out: Effects): void {
    if (input.kind !== 'message' || !Sell.check(input.envelope.data)) return;
    const { data } = input.envelope;
    out.send({ contract: Sold, data, audience: hostAddress('shop', 'office'), subject: 'sale' });
  }
  query(): null {
    return null;
  }
}

class Office implements Actor {
  readonly name = 'office';
  readonly recordVersion = 1;
  readonly contracts = [Sold];
  #sum = 0;
  load(records: Iterable<StoredRecord>): void {
    for (const { value } of records) this.#sum = Number(value);
  }
  handle(input: ActorInput, _: unknown, out: Effects): void {
    if (input.kind !== 'message' || !Sold.check(input.envelope.data)) return;
    this.#sum += input.envelope.data.amount;
    out.put('sum', 'all', this.#sum);
  }
  query(): number {
    return this.#sum;
  }
}

const name = process.argv[2] ?? 'office';
const host = await openHost({
  realm: 'shop',
  name,
  home: '.skein',
  nats: process.env['SHOP_NATS'] ?? 'nats://127.0.0.1:4222',
  rooms: [() => (name === 'office' ? new Office() : new Till())],
  contracts: [Sold],
  onCommitted(writes) {
    for (const { room, value } of writes) if (room === 'office') console.log(\`sold \${value}\`);
  },
});
if (name !== 'office') await host.say(Sell, { amount: 2 });
`;
