import { movesConformance } from '../../core/ports/moves.ts';

movesConformance('between hosts that share a state directory', () => ({}));
