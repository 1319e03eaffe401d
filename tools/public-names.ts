/** Part of `npm run generate`: adds new exports, commands, flags and routes to the list of public names. It never removes one. */
import { addNames, NAMES_FILE } from './public-names/list.ts';
import { offeredNames } from './public-names/offered.ts';

addNames(NAMES_FILE, await offeredNames());
