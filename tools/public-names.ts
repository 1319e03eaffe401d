/** Part of `npm run generate`: rewrites the snapshot of exports, commands, flags and routes. */
import { writeFileSync } from 'node:fs';
import { formatNames, NAMES_FILE } from './public-names/list.ts';
import { offeredNames } from './public-names/offered.ts';

writeFileSync(NAMES_FILE, formatNames(await offeredNames()));
