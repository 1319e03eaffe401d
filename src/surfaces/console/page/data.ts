/** The parts of the numbered mesh's state that the page shows. */
import type { Schema } from './routes.ts';

export type Mesh = Schema<'NumberedMesh'>;
export type Operation = NonNullable<Mesh['last']>;

/** What a verb answered: its document, and whether it did it. */
export interface Answer {
  readonly ok: boolean;
  readonly says: readonly string[];
  readonly next: string;
}
