/**
 * Reconciles the books with the venue's account once a month, and warns of positions whose prices
 * have stopped arriving. A difference becomes a dead letter that names it, because only a person
 * can tell which side is right.
 */
import { agent, type Agent, NonRetryableError } from 'skein/fleet';
import { type Account, sizeOf } from '../account.ts';
import { Finding, Reconciliation } from '../contracts.ts';
import { parseDecimal } from '../decimal.ts';
import type { Venue } from '../venue.ts';

const PRICE_AGE_MS_MAX = 14 * 86_400_000;

export function housekeeping(venue: Venue): Agent {
  return agent(
    'housekeeping',
    { offers: [Reconciliation], outputs: [Finding], scopes: ['venue/paper'] },
    async (books, ctx) => {
      const { date, positions } = books;
      const breaks = differences(books, await ctx.step('account', () => venue.account()));
      if (breaks.length > 0) throw new NonRetryableError(`on ${date}, ${breaks.join('; ')}`);
      for (const { symbol, pricedOn } of positions) {
        if (Date.parse(date) - Date.parse(pricedOn) > PRICE_AGE_MS_MAX) {
          ctx.emit(Finding, {
            date,
            severity: 'warning',
            text: `${symbol} is still valued at its price of ${pricedOn}`,
          });
        }
      }
      return null;
    },
  );
}

function differences(books: Account, venue: Account): string[] {
  const symbols = new Set([...books.positions, ...venue.positions].map(({ symbol }) => symbol));
  return [
    { name: 'cash', booked: books.cash, actual: venue.cash },
    ...Array.from(symbols, (name) => ({
      name,
      booked: sizeOf(books, name),
      actual: sizeOf(venue, name),
    })),
  ]
    .filter(({ booked, actual }) => parseDecimal(booked) !== parseDecimal(actual))
    .map(
      ({ name, booked, actual }) => `${name} is ${booked} in the books and ${actual} at the venue`,
    );
}
