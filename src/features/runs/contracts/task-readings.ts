/**
 * The ways to interpret an ambiguous task file: which of its elements are the tasks, and whether
 * they must run in the listed order.
 */
export const READINGS = [
  'checkboxes',
  'headings',
  'bullets',
  'lines',
  'ordered',
  'unordered',
] as const;
export type TaskReading = (typeof READINGS)[number];
