/** The choices for a task file that has several readings: what its tasks are, and whether their position sets an order. */
export const READINGS = ['checkboxes', 'headings', 'bullets', 'lines', 'ordered', 'unordered'] as const;
export type TaskReading = (typeof READINGS)[number];
