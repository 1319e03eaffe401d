import { describe, expect, it } from 'vitest';
import type { inference } from '../contracts/index.ts';
import { seededRandom } from '../../../core/kernel/index.ts';
import { secondPrice } from './auction.ts';
import { Credits } from './credits.ts';
import { clearMarket } from './fisher-market.ts';
import { Router } from './router.ts';

type Ask = inference.InferenceRequest;

describe('the Fisher market', () => {
  const market = (utilities: number[][], budgets: number[], rounds: number) =>
    clearMarket(utilities.map((row, i) => ({ budget: budgets[i]!, utilities: row })), 1e-12, rounds); // prettier-ignore

  it('reaches the known equilibria', () => {
    const even = market([[2, 1], [1, 2]], [1, 1], 2_000); // prettier-ignore
    expect(even.prices).toEqual([expect.closeTo(1, 9), expect.closeTo(1, 9)]);
    expect(even.shares[0]).toEqual([expect.closeTo(1, 9), expect.closeTo(0, 9)]);
    // The first buyer is indifferent at the equilibrium (3, 1), which makes convergence slow.
    const boundary = market([[3, 1], [1, 3]], [3, 1], 2_000); // prettier-ignore
    expect(boundary.prices).toEqual([expect.closeTo(2.99963, 4), expect.closeTo(1.00037, 4)]);
  });

  it('sells every wanted good, spends every budget, and leaves nobody envious of a buyer with the same money', () => {
    const random = seededRandom('markets');
    for (let i = 0; i < 35; i++) {
      const goods = 1 + (i % 5);
      const buyers = Array.from({ length: 1 + (i % 7) }, () => ({
        budget: 10 ** (random.unit() * 5 - 1),
        utilities: Array.from({ length: goods }, (_, j) =>
          j > 0 && random.unit() < 0.3 ? 0 : 1 + random.unit(),
        ),
      }));
      const { prices, shares, gap } = clearMarket(buyers, 1e-7, 20_000);
      const dot = (a: readonly number[], b: readonly number[]) =>
        a.reduce((sum, x, j) => sum + x * b[j]!, 0);
      expect(gap).toBeLessThan(1e-4);
      for (const [j, price] of prices.entries()) {
        expect(shares.reduce((sum, row) => sum + row[j]!, 0)).toBeCloseTo(price > 0 ? 1 : 0);
      }
      for (const [b, { budget, utilities }] of buyers.entries()) {
        expect(dot(shares[b]!, prices) / budget).toBeCloseTo(1);
        for (const [o, other] of buyers.entries()) {
          expect(dot(shares[b]!, utilities) / budget).toBeGreaterThan(
            (0.97 * dot(shares[o]!, utilities)) / other.budget,
          );
        }
      }
    }
  });
});

describe('the second-price auction for KV-cache space', () => {
  type Rule = typeof secondPrice<{ bidder: string; amount: number }>;
  /** Auctions in which some other bid would have served a bidder better than its true value. */
  function profitableLies(rule: Rule): number {
    const random = seededRandom('auctions');
    const amount = () => Math.floor(random.unit() * 20);
    let lies = 0;
    for (let i = 0; i < 1_000; i++) {
      const others = Array.from({ length: i % 5 }, (_, n) => ({
        bidder: `other ${n % 3}`,
        amount: amount(),
      }));
      const [value, at] = [amount(), Math.floor(random.unit() * 5)];
      const gain = (bid: number) => {
        const result = rule(others.toSpliced(at, 0, { bidder: 'me', amount: bid }), 5);
        return result?.winner.bidder === 'me' ? value - result.price : 0;
      };
      if (Array.from({ length: 25 }, (_, bid) => gain(bid)).some((each) => each > gain(value))) {
        lies += 1;
      }
    }
    return lies;
  }

  it('never lets a client gain by bidding other than its true value, unlike a first-price auction', () => {
    expect(profitableLies(secondPrice)).toBe(0);
    const firstPrice: Rule = (bids, reserve) => {
      const result = secondPrice(bids, reserve);
      return result === null ? null : { ...result, price: result.winner.amount };
    };
    expect(profitableLies(firstPrice)).toBeGreaterThan(100);
  });

  it("charges a client's credit balance, which refills in a minute and has an unspendable reserve of a tenth", () => {
    const [credits, client] = [new Credits(), { caller: 'a', weight: 2 }];
    credits.pay(client, 150, 0);
    expect(credits.budget(client, 0)).toBe(50);
    expect(credits.spendable(client, 0)).toBe(30);
    expect(credits.budget(client, 15_000)).toBe(100);
    expect(credits.budget(client, 90_000)).toBe(200);
  });
});

describe('a router with a KV-cache budget', () => {
  function routerOf(...budgets: number[]) {
    const router = new Router<Ask>({
      servers: budgets.length,
      atOnce: 1_000,
      cacheBlocks: 100,
      waitingMax: 10_000,
    });
    for (const [i, tokens] of budgets.entries()) router.setBudget(i, tokens);
    const ask = (caller: string, tokens: number, more: Partial<Ask> = {}, times = 1): Ask[] =>
      Array.from({ length: times }, () => {
        const one = {
          caller,
          tokens,
          tokensMin: tokens,
          model: '',
          blocks: [],
          isStream: false,
          ...more,
        };
        router.enqueue(one);
        return one;
      });
    const steps = (now = 0) => {
      const all = [];
      for (let step; (step = router.next(now)) !== null;) all.push(step);
      return all;
    };
    /** Admits and ends so many requests, one after the other. */
    const serve = (count: number) =>
      Array.from({ length: count }, () => {
        const step = router.next(0) as inference.Step<Ask> & { kind: 'send' };
        router.ended(step.ask, 'done', 0);
        return step;
      });
    return { router, ask, steps, serve };
  }
  const countOf = (steps: readonly { ask: Ask }[], caller: string) =>
    steps.filter(({ ask }) => ask.caller === caller).length;

  it('divides the admitted tokens among clients in proportion to their weights', () => {
    const { ask, serve } = routerOf(1_000);
    ask('heavy', 100, { weight: 3 }, 1_000);
    ask('large', 400, {}, 1_000);
    const served = serve(260);
    expect(countOf(served, 'heavy')).toBe(240);
    expect(countOf(served, 'large')).toBe(20);
  });

  it('serves the highest bidder first at the second-highest bid, and the payment lowers its later share of requests', () => {
    const { ask, serve } = routerOf(100);
    ask('other', 100, {}, 200);
    ask('winner', 100, {}, 200);
    ask('loser', 100, { bid: 50 });
    const [critical] = ask('winner', 100, { bid: 80 });
    expect(serve(1)).toMatchObject([{ ask: critical, price: 50 }]);
    expect(serve(2)).toMatchObject([
      { ask: { caller: 'other' } },
      { ask: { caller: 'loser' }, price: 5 },
    ]);
    const later = serve(150);
    // 50 credits against 100.
    expect(Math.abs(countOf(later, 'winner') - 50)).toBeLessThanOrEqual(1);
  });

  it('charges a bidder nothing without contention, and never more credits than it has', () => {
    const { ask, serve } = routerOf(100);
    ask('a', 100, { bid: 90 });
    expect(serve(1)[0]!.price).toBeUndefined();
    ask('a', 100, { bid: 1e9 }, 50);
    ask('b', 100, { bid: 1e9 }, 50);
    const paid = { a: 0, b: 0 };
    for (const { ask: one, price = 0 } of serve(100)) paid[one.caller as 'a' | 'b'] += price;
    expect(paid.a).toBeCloseTo(90);
    expect(paid.b).toBeLessThanOrEqual(90.001);
  });

  it("rejects a prompt too large for every server's cache, and sends one that may fit to the larger server", () => {
    const { ask, steps } = routerOf(100, 300);
    ask('a', 301);
    ask('a', 5_000, { tokensMin: 50 });
    expect(steps()).toMatchObject([
      { kind: 'refuse', why: 'too-large', budget: 300 },
      { kind: 'send', server: 1 },
    ]);
  });

  it("frees the cache space of a disconnected client's request once the server has had time to notice", () => {
    const { router, ask, steps } = routerOf(100);
    const [running, queued, last] = ask('a', 100, {}, 3);
    steps();
    router.ended(queued!, 'left', 0);
    router.ended(running!, 'left', 0);
    expect(steps(1_000)).toEqual([]);
    expect(steps(1_500).map((step) => step.ask === last)).toEqual([true]);
  });

  it('never exceeds a budget and starves nobody, under an endless stream of small bidding requests from new clients', () => {
    for (let seed = 0; seed < 6; seed++) {
      const random = seededRandom(`pressure ${seed}`);
      const budgets = [1_000, 600, 1_000].slice(0, 1 + (seed % 3));
      const { router, ask, steps } = routerOf(...budgets);
      const running: { ask: Ask; server: number }[] = [];
      const waiting = new Set<Ask>();
      for (let now = 0; now < 600; now++) {
        if (now === 50) {
          for (const one of ask('patient', 1_000, { weight: 0.5 }, 2)) waiting.add(one);
        }
        while (router.waiting < 6) {
          ask(`client ${random.unit()}`, 50 + Math.floor(random.unit() * 200), {
            bid: random.unit() < 0.5 ? 90 : 0,
          });
        }
        for (const step of steps(now)) {
          if (step.kind === 'send' && running.push(step) > 0) waiting.delete(step.ask);
        }
        for (const [i, budget] of budgets.entries()) {
          expect(
            running.reduce((sum, each) => sum + (each.server === i ? each.ask.tokens! : 0), 0),
          ).toBeLessThanOrEqual(budget);
        }
        router.ended(
          running.splice(Math.floor(random.unit() * running.length), 1)[0]!.ask,
          'done',
          now,
        );
      }
      expect(waiting.size, `seed ${seed}`).toBe(0);
    }
  });
});
