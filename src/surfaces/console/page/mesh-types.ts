/** The types of the console's mesh view: the state of the mesh that `skein mesh up` runs, and the reply to a command. */
import type { Schema } from './routes.ts';

export type Mesh = Schema<'NumberedMesh'>;
export type Operation = NonNullable<Mesh['last']>;

/** The reply of `POST /act`: whether the command succeeded, the lines of text to show (`says`), and a suggested next command. */
export interface CommandReply {
  readonly ok: boolean;
  readonly says: readonly string[];
  readonly next: string;
}
