import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';
import { loadPrices } from './prices.ts';

const directory = temporaryDirectory('prices');

function load(content, options = {}) {
  writeFileSync(join(directory, 'X.csv'), content);
  return loadPrices({ files: [join(directory, 'X.csv')], ...options });
}
const flat = ({ sessions }) =>
  sessions.flatMap(({ date, bars }) =>
    bars.map((bar) => `${date} ${Object.values(bar).join(' ')}`),
  );
const lines = (...rows) => `${rows.join('\r\n')}\r\n`;
const utf16 = (text) => Buffer.from(`\uFEFF${text}`, 'utf16le');

const EXPECTED = [
  '2024-03-11 X 1200.5 1210.25',
  '2024-03-12 X 1211 1190.75',
  '2024-03-13 X 1188.5 1234.5',
];
const german = lines(
  'Kursverlauf;;',
  ';;',
  'Datum;Eröffnung;Schlusskurs',
  '11.03.2024;1.200,50 €;1.210,25 €',
  '12.03.2024;1.211,00 €;1.190,75 €',
  '13.03.2024;1.188,50 €;1.234,50 €',
  'Summe;3.600,00 €;3.635,50 €',
);

describe('reading a price file saved by', () => {
  it.each(
    Object.entries({
      'Yahoo, with a null row and an adjusted close': lines(
        '\uFEFFDate,Open,High,Low,Close,Adj Close,Volume',
        '2024-03-08,null,null,null,null,null,null',
        '2024-03-11,2401,1,1,2420.5,1210.25,9',
        '2024-03-12,2422,1,1,2381.5,1190.75,9',
        '2024-03-13,1188.5,1,1,1234.5,1234.5,9',
      ),
      "Yahoo's page, with a dividend": lines(
        'Date\tOpen\tHigh\tLow\tClose*\tAdj Close**\tVolume',
        'Mar 13, 2024\t1,188.50\t1\t1\t1,234.50\t1,234.50\t9',
        'Mar 12, 2024\t0.24 Dividend',
        'Mar 12, 2024\t1,211.00\t1\t1\t1,190.75\t1,190.75\t9',
        'Mar 11, 2024\t1,200.50\t1\t1\t1,210.25\t1,210.25\t9',
        '*Close price adjusted for splits.',
      ),
      yfinance: lines(
        'Price,Close,Open',
        'Ticker,X,X',
        'Date,,',
        '2024-03-11 00:00:00+09:00,1210.25,1200.5',
        '2024-03-12 00:00:00+09:00,1190.75,1211.0',
        '2024-03-13 00:00:00+09:00,1234.5,1188.5',
      ),
      Nasdaq: lines(
        'Date, Close/Last, Volume, Open, High, Low',
        '03/13/2024, $1234.50, 9, $1188.50, $1, $1',
        '03/12/2024, $1190.75, N/A, $1211, $1, $1',
        '03/11/2024, $1210.25, 9, $1200.50, $1, $1',
      ),
      Stooq: lines(
        '<TICKER>,<PER>,<DATE>,<TIME>,<OPEN>,<HIGH>,<LOW>,<CLOSE>,<VOL>',
        'X,D,20240311,000000,1200.5,1,1,1210.25,9',
        'X,D,20240312,000000,1211,1,1,1190.75,9',
        'X,D,20240313,000000,1188.5,1,1,1234.5,9',
      ),
      'Investing.com in French': lines(
        '\uFEFF"Date","Dernier","Ouv."," Plus Haut","Plus Bas","Vol.","Variation %"',
        '"13/03/2024","1.234,50","1.188,50","1","1","1,2M","3,67%"',
        '"12/03/2024","1.190,75","1.211,00","1","1","","-1,61%"',
        '"11/03/2024","1.210,25","1.200,50","1","1","9K","0,10%"',
      ),
      'MetaTrader 5': utf16(
        lines(
          '<DATE>\t<OPEN>\t<HIGH>\t<LOW>\t<CLOSE>\t<TICKVOL>',
          '2024.03.11\t1200.500\t1\t1\t1210.250\t9',
          '2024.03.12\t1211.000\t1\t1\t1190.750\t9',
          '2024.03.13\t1188.500\t1\t1\t1234.500\t9',
        ),
      ),
      'MetaTrader 4': lines(
        '2024.03.11,00:00,1200.5,1,1,1210.25,9',
        '2024.03.12,00:00,1211,1,1,1190.75,9',
        '2024.03.13,00:00,1188.5,1,1,1234.5,9',
      ),
      'Binance, without a header and with a change to microseconds': lines(
        '1710115200000,1200.5,1300,1100,1210.25,9,1710201599999,9,9,9,9,0',
        '1710201600000,1211,1300,1100,1190.75,9,1710287999999,9,9,9,9,0',
        '1710288000000000,1188.5,1300,1100,1234.5,9,1710374399999999,9,9,9,9,0',
      ),
      'Binance futures': lines(
        'open_time,open,high,low,close,volume,close_time',
        '1710115200000,1200.5,1,1,1210.25,9,1710201599999',
        '1710201600000,1211,1,1,1190.75,9,1710287999999',
        '1710288000000,1188.5,1,1,1234.5,9,1710374399999',
      ),
      Dukascopy: lines(
        'Gmt time,Open,High,Low,Close,Volume',
        '11.03.2024 00:00:00.000,1200.5,1,1,1210.25,9',
        '12.03.2024 00:00:00.000,1211,1,1,1190.75,9',
        '13.03.2024 00:00:00.000,1188.5,1,1,1234.5,9',
      ),
      'a tool that writes no header': lines(
        '20240311;0:00;1200,5;1300;1100;1210,25;9',
        '20240312;0:00;1211;1300;1100;1190,75;9',
        '20240313;0:00;1188,5;1300;1100;1234,5;9',
      ),
      'a tool that writes the date and time as one number': lines(
        'Date,Open,Close',
        '202403110930,1200.5,1210.25',
        '20240312093000,1211,1190.75',
        '20240313 093000,1188.5,1234.5',
      ),
      'Excel in German, as Windows-1252': Buffer.from(german.replaceAll('€', '\u0080'), 'latin1'),
      'Excel in German, as big-endian UTF-16': utf16(german.replaceAll(';', '\t')).swap16(),
      'Excel in Switzerland': lines(
        'sep=;',
        'Datum;Open;Close',
        "11. März 2024;CHF 1'200.50;CHF 1'210.25",
        '12. Mrz 2024;CHF 1’211.00;CHF 1’190.75',
        '13-Mar-2024;1\u202F188.50;1.2345E+03',
      ),
    }),
  )('%s', (_, content) => expect(flat(load(content))).toEqual(EXPECTED));
});

it('reads several symbols from a symbol column, or from one column each', () => {
  const expected = ['2024-01-01 A 1 1', '2024-01-01 B 5 5', '2024-01-02 A 2 2', '2024-01-03 B 6 6'];
  const long = lines(
    'symbol,date,price',
    'B,Jan 3 2024,6',
    'B,Jan 1 2024,5',
    'A,Jan 1 2024,1',
    'A,Jan 2 2024,2',
    'A,Jan 2 2024,2',
  );
  const wide = lines('Tag,A,B', '2024-01-01,1,5', '2024-01-02,2,', '2024-01-03,#N/A,6');
  expect(flat(load(long))).toEqual(expected);
  expect(flat(load(wide, { dateColumn: 'Tag', priceColumns: ['A', 'B'] }))).toEqual(expected);
});

it('notes the rows that it skipped, and a price that may have split', () => {
  const { notes } = load(
    lines(
      'Date,Close',
      '2024-01-01,100',
      '2024-01-02,null',
      '2024-01-03,50',
      '2024-01-04,51',
      'Source: me',
    ),
  );
  expect(notes).toEqual([
    'X.csv: skipped line 6 without a date',
    'X.csv: skipped line 3 without a price',
    'X moves from 100 to 50 on 2024-01-03 (line 4). If that is a split, use adjusted prices',
  ]);
});

it('says how it read a file without a header', () => {
  const { notes } = load(
    lines(...['01', '02', '03'].map((day) => `2024-01-${day} 00:00\t5\t7\t4\t6\t9`)),
  );
  expect(notes).toEqual([
    'X.csv: there is no header, so the prices are read as open, high, low, close',
  ]);
});

describe('ambiguous price files', () => {
  const first = (content, options) => flat(load(content, options))[0];

  it('an ambiguous date format needs --dates', () => {
    const content = lines('Date,Close', '01/02/2024,1', '01/03/2024,1', '01/04/2024,1');
    expect(() => load(content)).toThrow(
      'line 2: "01/02/2024" is ambiguous. Pass --dates dmy for 2024-02-01, or --dates mdy for 2024-01-02',
    );
    expect(first(content, { dates: 'dmy' })).toBe('2024-02-01 X 1 1');
    expect(first(content, { dates: 'mdy' })).toBe('2024-01-02 X 1 1');
    expect(() => load(lines('Date,Close', '13/03/24,1', '14/03/24,1', '15/03/24,1'))).toThrow(
      '--dates ymd for 2013-03-24',
    );
    const serial = lines('Date,Close', '45362,1', '45363,1', '45364,1');
    expect(() => load(serial)).toThrow('Pass --dates excel to read it as 2024-03-11');
    expect(first(serial, { dates: 'excel' })).toBe('2024-03-11 X 1 1');
  });

  it('two months of dates with two-digit years are unambiguous', () => {
    const rows = loadPrices({ from: '2019-01-01', to: '2019-02-28' }).sessions.map(
      ({ date }) => `${date.slice(2).split('-').toReversed().join('/')},1`,
    );
    expect(first(lines('Date,Close', ...rows))).toBe('2019-01-02 X 1 1');
  });

  it('an ambiguous decimal separator needs --decimal', () => {
    const content = lines('Date;Close', '2024-01-01;1.234', '2024-01-02;1.235', '2024-01-03;999');
    expect(() => load(content)).toThrow(
      'line 2: "1.234" is ambiguous. Pass --decimal point to read it as 1.234, or --decimal comma for 1234',
    );
    expect(first(content, { decimal: 'comma' })).toBe('2024-01-01 X 1234 1234');
  });
});

it.each([
  [
    ['13/01/2024,1', '01/14/2024,1'],
    'line 3: "01/14/2024" has day and month in another order than "13/01/2024" on line 2',
  ],
  [['2024-02-30,1'], 'line 2: "2024-02-30" is not a date'],
  [[',5'], 'line 2: "" is not a date'],
  [
    ['2024-01-01,1.5', '2024-01-02,"1,5"'],
    'line 3: "1,5" has a decimal comma, but "1.5" on line 2 has a decimal point',
  ],
  [['2024-01-01,1,5'], 'line 2 has 3 fields, but line 1 has 2'],
  [['2024-01-01,-3'], 'line 2: "-3" is not a positive number'],
  [['2024-01-01,1.2K'], 'line 2: "1.2K" is not a positive number'],
  [['2024-01-01,0'], 'line 2: "0" is not a price'],
  [['2024-01-01,1e400'], 'line 2: the price Infinity is outside'],
  [
    ['2024-01-01 09:00,1', '2024-01-01 10:00,2'],
    'line 3: X has a second price for 2024-01-01, 2; line 2 has 1',
  ],
  [['2024-01-01,1', '2024-01-02,"2', '2024-01-03,3'], 'after line 2: Quote Not Closed'],
  [['2024-01-01,1'], 'at least 3 dates'],
  [[], 'there are no prices below the header on line 1'],
])('refuses the rows %j', (rows, message) =>
  expect(() => load(lines('Date,Close', ...rows))).toThrow(message),
);

it.each([
  ['Date,A,B\n2024-01-01,1,2', 'Pass --price-column NAME for each price column: A, B'],
  ['Date,Close,Close\n2024-01-01,1,2', 'several columns are named "Close"'],
  ['Date,Close,Adj Close\n2024-01-01,1,', 'line 2: "1" has no adjusted close'],
  ['Date,Symbol,Close\n2024-01-01,spx,1\n2024-01-02,SPX,1', 'are almost the same'],
  ['2024-01-01,1', 'found no header'],
  ['2024-01-01,90,110,95,105,9', 'found no header'], // low, high, open, close
  [
    'Date,Open,Close\n2024-01-01,1,3\n2024-01-01,2,3',
    'a second price for 2024-01-01, 2; line 2 has 1',
  ],
  ['PK\u0003\u0004', 'Save the sheet as CSV'],
])('refuses the file %j', (content, message) => expect(() => load(content)).toThrow(message));
