import { embeddedPlace } from '../places.ts';
import { memberProofTest } from '../mesh/member-proofs.ts';

memberProofTest(embeddedPlace, [null]);
