/**
 * Reads the prices of one file. The whole file decides whether the decimal mark is a point or a
 * comma.
 */
import { type Cell, cellError } from './rows.ts';

export const DECIMAL_MARKS = ['point', 'comma'] as const;
export type DecimalMark = (typeof DECIMAL_MARKS)[number];

const MISSING = /^(?:|null|none|nan|n\/?a|#n\/[adv]|#nv|n\.a\.|[-–—.]+)$/i;
const CURRENCY = String.raw`(?:[A-Z]{0,3}\p{Sc}|[A-Z]{3}|zł|kr\.?|Kč|Ft|Fr\.|Rs\.?|円|元)`;
const AROUND = new RegExp(String.raw`^\+?\s*${CURRENCY}?\s*|\s*${CURRENCY}$`, 'gu');
/** Groups of two digits are those of India. */
const FORMS: Readonly<Record<DecimalMark, RegExp>> = {
  point: /^(\d*|[1-9]\d{0,2}(?:[, '’]\d{2,3})*[, '’]\d{3})(?:\.(\d*))?(e[-+]?\d+)?$/i,
  comma: /^(\d*|[1-9]\d{0,2}(?:[. '’]\d{3})+)(?:,(\d*))?(e[-+]?\d+)?$/i,
};

export function isMissing(text: string): boolean {
  return MISSING.test(text.replaceAll(AROUND, '')) || MISSING.test(text);
}

export function isNumber(text: string): boolean {
  return DECIMAL_MARKS.some((mark) => readNumber(text, mark) !== null);
}

/**
 * Returns the function that reads these cells, none of which is missing. Throws unless they have
 * exactly one reading.
 */
export function numberReader(
  cells: readonly Cell[],
  given: DecimalMark | undefined,
): (cell: Cell) => number {
  const invalid = cells.find(({ text }) => !isNumber(text));
  if (invalid !== undefined) {
    throw cellError(invalid, 'is not a positive number. Correct it, or empty the cell to skip it');
  }
  const [notPoint, notComma] = DECIMAL_MARKS.map((mark) =>
    cells.find(({ text }) => readNumber(text, mark) === null),
  );
  const against = given === 'point' ? notPoint : given === 'comma' ? notComma : undefined;
  if (against !== undefined) {
    throw cellError(against, `does not fit --decimal ${given}. Correct the value or the option`);
  }
  if (notPoint !== undefined && notComma !== undefined) {
    throw cellError(
      notPoint,
      `has a decimal comma, but "${notComma.text}" on line ${notComma.line} has a decimal point. Write all prices the same way`,
    );
  }
  if (given === undefined && notPoint === undefined && notComma === undefined) {
    const open = cells.find(({ text }) => readNumber(text, 'point') !== readNumber(text, 'comma'));
    if (open !== undefined) {
      const [point, comma] = DECIMAL_MARKS.map((mark) => readNumber(open.text, mark));
      throw cellError(
        open,
        `is ambiguous. Pass --decimal point to read it as ${point}, or --decimal comma for ${comma}`,
      );
    }
  }
  const mark = given ?? (notPoint === undefined ? 'point' : 'comma');
  return ({ text }) => readNumber(text, mark) ?? Number.NaN;
}

function readNumber(text: string, mark: DecimalMark): number | null {
  const [, whole = '', fraction = '', exponent = ''] =
    FORMS[mark].exec(text.replaceAll(AROUND, '')) ?? [];
  return whole + fraction === ''
    ? null
    : Number(`0${whole.replaceAll(/\D/g, '')}.${fraction}0${exponent}`);
}
