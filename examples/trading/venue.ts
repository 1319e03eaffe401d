/**
 * A paper venue: an HTTP server on loopback that speaks the published form of Binance's Spot REST API for orders, trades, prices and
 * the account (`/api/v3/order`, `myTrades`, `ticker/price`, `account`; signed by HMAC-SHA256). Nothing is traded. From its seed it fills in
 * parts, refuses, and answers too late. Every order that it sees is a line in its log.
 * Two things differ from the original: a client order id is good for one order for ever, not only while that is open, and fees are always
 * taken in USDT. `POST /paper/prices` moves the market.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { abs, amount, type Amount, floorTo, least, text, times } from './decimal.ts';
import { drawn, type Instrument, INSTRUMENTS } from './market.ts';

export const FEE: Amount = amount('0.001');
export const OPENING_CASH: Amount = amount('1000000');
const LATE_MS = 1_500; // beyond what anybody here waits

interface Trade {
  readonly symbol: string;
  readonly id: number;
  readonly orderId: number;
  readonly price: string;
  readonly qty: string;
  readonly commission: string;
  readonly commissionAsset: 'USDT';
  readonly time: number;
  readonly isBuyer: boolean;
  readonly isMaker: false;
}
interface Order {
  readonly symbol: string;
  readonly orderId: number;
  readonly clientOrderId: string;
  readonly transactTime: number;
  readonly price: string;
  readonly origQty: string;
  readonly executedQty: string;
  readonly cummulativeQuoteQty: string;
  readonly status: 'FILLED' | 'EXPIRED';
  readonly timeInForce: 'IOC';
  readonly type: 'LIMIT';
  readonly side: 'BUY' | 'SELL';
}
/** An order that was not taken; code and words as the original has them. */
class Refused extends Error {
  readonly code: number;
  readonly status: number;
  constructor(code: number, message: string, status = 400) {
    super(message);
    this.code = code;
    this.status = status;
  }
}

export interface VenueOptions {
  readonly seed: string;
  readonly secret: string;
  /** File: one JSON line for each order that came. */
  readonly log: string;
}

export class Venue {
  readonly #options: VenueOptions;
  readonly #prices = new Map(INSTRUMENTS.map(({ symbol, opens }) => [symbol, opens]));
  readonly #balances = new Map<string, Amount>([['USDT', OPENING_CASH]]);
  readonly #orders = new Map<string, Order>();
  readonly #trades: Trade[] = [];
  /** By client order id: whoever comes too fast is told so once. */
  readonly #slowed = new Set<string>();

  constructor(options: VenueOptions) {
    this.#options = options;
  }

  /** Answers its address once it listens. */
  async listen(): Promise<string> {
    const server = createServer((request, response) => {
      void this.#answer(request).then(({ status, body, lateMs }) => {
        const send = (): void =>
          void response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
        if (lateMs === 0) send();
        else setTimeout(send, lateMs);
      });
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  async #answer(request: IncomingMessage): Promise<{ status: number; body: unknown; lateMs: number }> {
    let sent = '';
    for await (const part of request) sent += String(part);
    const { pathname, search } = new URL(request.url!, 'http://venue');
    const query = search.slice(1);
    const given = new URLSearchParams(`${query}&${sent}`);
    try {
      const call = `${request.method} ${pathname}`;
      if (call === 'GET /api/v3/ticker/price')
        return done([...this.#prices].map(([symbol, price]) => ({ symbol, price: eight(price) })));
      if (call === 'POST /paper/prices') {
        for (const [symbol, price] of given) if (symbol !== '') this.#prices.set(symbol, amount(price));
        return done({});
      }
      this.#check(query + sent);
      const { seed } = this.#options;
      const client = given.get('newClientOrderId') ?? given.get('origClientOrderId') ?? '';
      switch (call) {
        case 'POST /api/v3/order': {
          const order = this.#place(given, client);
          const fills = this.#trades.filter(({ orderId }) => orderId === order.orderId);
          return { ...done({ ...order, fills }), lateMs: drawn(seed, client, 'late') < 60_000 ? LATE_MS : 0 };
        }
        case 'GET /api/v3/order': {
          const order = this.#orders.get(client);
          if (order === undefined) throw new Refused(-2013, 'Order does not exist.');
          return done(order);
        }
        case 'GET /api/v3/myTrades':
          return done(this.#trades.filter(({ orderId }) => orderId === Number(given.get('orderId'))));
        case 'GET /api/v3/account':
          return done({
            accountType: 'SPOT',
            balances: [...this.#balances].map(([asset, free]) => ({ asset, free: eight(free), locked: eight(0n) })),
          });
      }
      throw new Refused(-1000, 'This venue does not know that call.', 404);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      return { status: error.status, body: { code: error.code, msg: error.message }, lateMs: 0 };
    }
  }

  #check(signed: string): void {
    const [, total = '', signature = ''] = /^(.*)&signature=([0-9a-f]{64})$/.exec(signed) ?? [];
    const expected = createHmac('sha256', this.#options.secret).update(total).digest();
    if (signature === '' || !timingSafeEqual(expected, Buffer.from(signature, 'hex')))
      throw new Refused(-1022, 'Signature for this request is not valid.');
  }

  /** Fills at once what it can, and lets the rest expire. */
  #place(given: URLSearchParams, client: string): Order {
    const { seed, log } = this.#options;
    const [at, side, symbol] = [Date.now(), given.get('side') as Order['side'], given.get('symbol') ?? ''];
    const note = (outcome: string): void =>
      appendFileSync(log, `${JSON.stringify({ at, client, symbol, side, qty: given.get('quantity'), outcome })}\n`);
    const refuse = (code: number, words: string, status?: number): never => {
      note(words);
      throw new Refused(code, words, status);
    };
    const instrument = INSTRUMENTS.find((one) => one.symbol === symbol) ?? refuse(-1121, 'Invalid symbol.');
    if (given.get('type') !== 'LIMIT' || given.get('timeInForce') !== 'IOC') refuse(-1116, 'Invalid orderType.');
    if (this.#orders.has(client)) refuse(-2010, 'Duplicate order sent.');
    if (drawn(seed, client, 'slow') < 80_000 && !this.#slowed.has(client)) {
      this.#slowed.add(client);
      refuse(-1015, 'Too many new orders.', 429);
    }
    if (drawn(seed, client, 'refused') < 40_000) refuse(-1013, 'Filter failure: PERCENT_PRICE');
    const [size, limit, price] = [amount(given.get('quantity')!), amount(given.get('price')!), this.#prices.get(symbol)!];
    if (size <= 0n || size % instrument.lot !== 0n) refuse(-1013, 'Filter failure: LOT_SIZE');
    const held = side === 'BUY' ? times(size, limit) + fee(times(size, limit)) : size;
    if (held > this.#free(side === 'BUY' ? 'USDT' : instrument.base))
      refuse(-2010, 'Account has insufficient balance for requested action.');
    const isIn = side === 'BUY' ? limit >= price : limit <= price;
    const order = this.#fill({ client, side, instrument, size, limit, price, at }, isIn);
    note(order.executedQty === order.origQty ? 'FILLED' : `EXPIRED ${order.executedQty}`);
    this.#orders.set(client, order);
    return order;
  }

  #fill(
    {
      client,
      side,
      instrument,
      size,
      limit,
      price,
      at,
    }: { client: string; side: Order['side']; instrument: Instrument; size: Amount; limit: Amount; price: Amount; at: number },
    isIn: boolean,
  ): Order {
    const { seed } = this.#options;
    const { symbol, base, lot, tick } = instrument;
    const orderId = this.#orders.size + 1;
    const parts = 1 + (drawn(seed, client, 'parts') % 3);
    const isWhole = drawn(seed, client, 'whole') < 800_000;
    let [left, quote] = [isIn ? (isWhole ? size : floorTo(size / 2n, lot)) : 0n, 0n];
    const executed = left;
    for (let part = 1; left > 0n; part++) {
      const qty = part >= parts ? left : least(left, floorTo(executed / BigInt(parts), lot) || left);
      // Each further part costs a tick more, within the limit.
      const worse = price + (side === 'BUY' ? tick : -tick) * BigInt(part - 1);
      const paid = abs(worse - price) <= abs(limit - price) ? worse : limit;
      const value = times(qty, paid);
      const commission = fee(value);
      this.#add(base, side === 'BUY' ? qty : -qty);
      this.#add('USDT', (side === 'BUY' ? -value : value) - commission);
      const trade = {
        symbol,
        id: this.#trades.length + 1,
        orderId,
        price: eight(paid),
        qty: eight(qty),
        commission: eight(commission),
      };
      this.#trades.push({ ...trade, commissionAsset: 'USDT', time: at, isBuyer: side === 'BUY', isMaker: false });
      left -= qty;
      quote += value;
    }
    const sizes = { price: eight(limit), origQty: eight(size), executedQty: eight(executed), cummulativeQuoteQty: eight(quote) };
    const status = executed === size ? 'FILLED' : 'EXPIRED';
    return {
      symbol,
      orderId,
      clientOrderId: client,
      transactTime: at,
      ...sizes,
      status,
      timeInForce: 'IOC',
      type: 'LIMIT',
      side,
    };
  }

  #free(asset: string): Amount {
    return this.#balances.get(asset) ?? 0n;
  }

  #add(asset: string, value: Amount): void {
    this.#balances.set(asset, this.#free(asset) + value);
  }
}

/** Rounded down to the eight digits that the venue keeps. */
export function fee(value: Amount): Amount {
  return floorTo((value * FEE) / 1_000_000_000_000n, 10_000n);
}

function eight(value: Amount): string {
  const [whole, part = ''] = text(value).split('.');
  return `${whole}.${part.padEnd(8, '0')}`;
}

function done(body: unknown): { status: number; body: unknown; lateMs: number } {
  return { status: 200, body, lateMs: 0 };
}

// As a process of its own: seed, secret, log; says where it listens.
if (import.meta.main) {
  process.stdin.resume().on('end', () => process.exit()); // whoever started it is gone
  const [seed, secret, log] = process.argv.slice(2) as [string, string, string];
  console.log(await new Venue({ seed, secret, log }).listen());
}
