/** The types of the console's mesh view: the state of the mesh that `skein mesh up` runs. */
import type { Schema } from './routes.ts';

export type Mesh = Schema<'NumberedMesh'>;
export type Operation = NonNullable<Mesh['last']>;
