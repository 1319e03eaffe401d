/**
 * A length of time with its unit, such as `'500ms'`, `'30s'`, `'15m'`, `'1.5h'` or `'2d'`. A day is
 * 24 hours.
 */
export type Duration = `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`;
