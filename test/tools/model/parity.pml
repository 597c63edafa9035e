/* The writes of one node, with power cuts and bad blocks (rules X1, X6 and X7 of package raftlog).
 *
 * A stripe has two blocks of frames and their parity. Each block has its own bit, so a checksum is a comparison. At most
 * one block goes bad between two scrubs. A relocation is one step here. check.sh defines each BREAK_ in turn.
 */
#define STRIPES 3
#define PARITY 2
#define GARBAGE 128
#define block(s, b) disk[3 * (s) + (b)]
#define right(s, b) (((b) + 1) << 2 * (s))
#define syndrome(s) (block(s, 0) ^ block(s, 1) ^ block(s, PARITY))
#define restores(s, b) (block(s, b) == right(s, b) || (block(s, b) ^ syndrome(s)) == right(s, b))
#define readable(s) (restores(s, 0) && restores(s, 1))

byte disk[3 * STRIPES];
byte acknowledged, dead; /* numbers of stripes */
byte landed;             /* a bit for each block of the write in flight */
bool mayFail = true;
hidden byte k;

#ifdef BREAK_X1_acknowledges_before_the_parity
#define synced (landed % 4 == 3)
#else
#define synced (landed == 7)
#endif
#ifdef BREAK_X7_scrubs_only_live_frames
#define firstScrubbed dead
#else
#define firstScrubbed 0
#endif

inline relocate(s) {
	assert(readable(s));
#ifdef BREAK_X6_keeps_a_corrupt_file
	skip
#else
	block(s, 0) = right(s, 0); block(s, 1) = right(s, 1); block(s, PARITY) = right(s, PARITY)
#endif
}

proctype steps(byte s, b) {
end:	do
	:: d_step { s == acknowledged && !(landed & 1 << b) -> block(s, b) = right(s, b); landed = landed | 1 << b }
	:: d_step { mayFail && s <= acknowledged && (s < acknowledged || landed & 1 << b) ->
		mayFail = false; block(s, b) = GARBAGE >> b
	}
	od
}

init {
	byte i;
	atomic { for (i : 0 .. 3 * STRIPES - 1) { run steps(i / 3, i % 3) } };
end:	do
	:: d_step { synced -> acknowledged++; landed = 0 }
	:: d_step { dead < acknowledged -> dead++ }
	:: d_step { /* a power cut and a start, which also reads dead frames */
		for (k : 0 .. acknowledged - 1) { assert(readable(k)) };
		landed = 0
	}
	:: d_step { /* a scrub */
		landed == 0 ->
		for (k : firstScrubbed .. acknowledged - 1) { relocate(k) };
		mayFail = true
	}
	od
}
