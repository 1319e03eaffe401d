import { describe } from 'vitest';
import { canConfine } from './confined-machine.ts';
import { confinementSuite } from './confinement-suite.ts';

describe.skipIf(!canConfine)('a confined program (full)', () => confinementSuite('', false));
