import { describe } from 'vitest';
import { canBeNobody, hasBwrap } from '../runtime/supervisor/confined-machine.ts';
import { confinementSuite } from '../runtime/supervisor/confinement-suite.ts';

describe.skipIf(!canBeNobody)('a confined program (full) of an ordinary user', () =>
  confinementSuite('unshare', true),
);
describe.skipIf(!hasBwrap)('a confined program (full) in bwrap', () =>
  confinementSuite('bwrap', false),
);
describe.skipIf(!hasBwrap || !canBeNobody)(
  'a confined program (full) of an ordinary user in bwrap',
  () => confinementSuite('bwrap', true),
);
