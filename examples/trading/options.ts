/** The command line of `main.ts`. */
import { existsSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { DATE_FORMATS } from './csv/dates.ts';
import { DECIMAL_MARKS } from './csv/numbers.ts';
import { DEFAULT_SEED } from './fleet.ts';
import { InputError } from './input-error.ts';
import type { PriceOptions } from './prices.ts';

export const HELP = `Usage: node main.ts [SEED] [options]

Backtests the trading desk on the paper venue, and writes an HTML report.

  SEED                 Decides the venue's faults and all sampling (default: "${DEFAULT_SEED}")
  --prices FILE        A CSV file of prices; repeat it for several (default: the S&P 500 from vega-datasets)
  --from, --to DATE    The first and last date to use, as YYYY-MM-DD
  --dates FORMAT       For ambiguous dates: ${DATE_FORMATS.join(', ')}
  --decimal MARK       For ambiguous numbers: ${DECIMAL_MARKS.join(', ')}
  --date-column NAME   The date column, if it has an unusual name
  --price-column NAME  The price column; repeat it for a file with one column per symbol
  --out DIR            Where the report and the state go (default: a new temporary directory).
                       An interrupted backtest continues there
  --sessions           Only print the prices as they were read, one JSON line per session
  --send               Only send the sessions to a desk that runs under \`skein up\`
  --json               Print only JSON. Piped output is JSON too, with the text on standard error`;

const text = { type: 'string' } as const;
const list = { type: 'string', multiple: true } as const;
const flag = { type: 'boolean', default: false } as const;
const FLAGS = {
  prices: list,
  from: text,
  to: text,
  dates: text,
  decimal: text,
  'date-column': text,
  'price-column': list,
  out: text,
  sessions: flag,
  send: flag,
  json: flag,
  help: flag,
};

export interface Options {
  readonly action: 'help' | 'sessions' | 'send' | 'backtest';
  readonly seed: string;
  readonly prices: PriceOptions;
  readonly out: string | undefined;
  readonly json: boolean;
  /** Leaves out the text that otherwise accompanies JSON on standard error. */
  readonly quiet: boolean;
}

export function parseOptions(args: readonly string[]): Options {
  const { values, positionals } = parseFlags(args);
  const file = positionals.find((word) => /\.(?:csv|tsv|txt)$/i.test(word));
  if (file !== undefined && (values.prices !== undefined || existsSync(file))) {
    throw new InputError(`${file} would be taken as the seed. Pass it as --prices ${file}`);
  }
  return {
    action: values.help ? 'help' : values.sessions ? 'sessions' : values.send ? 'send' : 'backtest',
    seed: positionals[0] ?? DEFAULT_SEED,
    prices: {
      files: values.prices,
      from: isoDate('from', values.from),
      to: isoDate('to', values.to),
      dates: oneOf('dates', values.dates, DATE_FORMATS),
      decimal: oneOf('decimal', values.decimal, DECIMAL_MARKS),
      dateColumn: values['date-column'],
      priceColumns: values['price-column'],
    },
    out: values.out,
    json: values.json || !process.stdout.isTTY,
    quiet: values.json,
  };
}

function parseFlags(args: readonly string[]) {
  try {
    return parseArgs({ args: [...args], options: FLAGS, allowPositionals: true });
  } catch (error) {
    throw new InputError(
      `${error instanceof Error ? error.message.split('. ')[0] : String(error)}. See --help`,
    );
  }
}

function oneOf<T extends string>(
  name: string,
  value: string | undefined,
  choices: readonly T[],
): T | undefined {
  const choice = choices.find((one) => one === value);
  if (value !== choice) {
    throw new InputError(`--${name} takes ${choices.join(', ')}, not "${value}"`);
  }
  return choice;
}

function isoDate(name: string, value: string | undefined): string | undefined {
  if (value === undefined || new Date(value).toJSON()?.slice(0, 10) === value) return value;
  throw new InputError(`--${name} takes a date as YYYY-MM-DD, not "${value}"`);
}
