/* Raft with entries whose payloads get lost, and their repair (rules X2 to X5 of package raftlog).
 *
 * Each exchange between two replicas is one step, so the model has no delayed messages. It has no snapshots and no
 * changes of membership. A payload is the term in which it was proposed. check.sh defines each BREAK_ in turn.
 */
#define TERMS 3
#define ENTRIES 2
#define FAULTS 3
#define LOST 0

typedef Replica {
	byte term, last;
	bool leads;
	byte termAt[ENTRIES + 1], payload[ENTRIES + 1]
};
Replica r[3];
byte committed[ENTRIES + 1], committedIn[ENTRIES + 1], faults;
bool hadLeader[TERMS + 1];
hidden byte k;

#define matches(a, b, i) (i <= r[a].last && i <= r[b].last && r[a].termAt[i] == r[b].termAt[i])
#ifdef BREAK_X3_votes_by_intact_entries
#define lastOf(a) (r[a].last > 0 && r[a].payload[r[a].last] == LOST -> r[a].last - 1 : r[a].last)
#else
#define lastOf(a) r[a].last
#endif
#define rank(a) (r[a].termAt[lastOf(a)] * (ENTRIES + 1) + lastOf(a))
#ifdef BREAK_X4_fetches_any_term
#define hasCopy(a, b, i) (i <= r[a].last && r[b].payload[i] != LOST)
#else
#define hasCopy(a, b, i) (matches(a, b, i) && r[b].payload[i] != LOST)
#endif
#ifdef BREAK_X5_sends_lost_entries
#define readable(a, i) (i <= r[a].last)
#else
#define readable(a, i) (r[a].payload[i] != LOST)
#endif

inline truncate(n, from) {
	for (k : from .. ENTRIES) { r[n].termAt[k] = 0; r[n].payload[k] = LOST };
	r[n].last = from - 1
}

/* The steps of replica a with its peer b and the entry i. */
proctype steps(byte a, b, i) {
end:	do
	:: d_step { /* b votes for a */
		i == 1 && r[a].term < TERMS && r[b].term <= r[a].term && rank(a) >= rank(b) ->
		r[a].term++; r[a].leads = true;
		r[b].term = r[a].term; r[b].leads = false;
		assert(!hadLeader[r[a].term]);
		for (k : 1 .. ENTRIES) {
			assert(!committed[k] || committedIn[k] > r[a].term || r[a].termAt[k] == committed[k])
		};
		hadLeader[r[a].term] = true
	}
	:: d_step { i == 1 && r[b].term < r[a].term -> r[b].term = r[a].term; r[b].leads = false }
	:: d_step { /* propose */
		r[a].leads && r[a].last + 1 == i -> r[a].last = i; r[a].termAt[i] = r[a].term; r[a].payload[i] = r[a].term
	}
	:: d_step { /* replicate */
		r[a].leads && r[b].term == r[a].term && readable(a, i) && matches(a, b, i - 1) && !matches(a, b, i) ->
		truncate(b, i);
		r[b].last = i; r[b].termAt[i] = r[a].termAt[i]; r[b].payload[i] = r[a].payload[i];
		assert(r[b].payload[i] == r[b].termAt[i])
	}
	:: d_step { /* commit */
		r[a].leads && r[b].term == r[a].term && matches(a, b, i) && r[a].termAt[i] == r[a].term ->
		for (k : 1 .. i) {
			if
			:: committed[k] -> assert(committed[k] == r[a].termAt[k])
			:: else -> committed[k] = r[a].termAt[k]; committedIn[k] = r[a].term
			fi
		};
		skip
	}
	:: d_step { /* a sector goes bad */
		faults < FAULTS && r[a].payload[i] != LOST -> faults++; r[a].payload[i] = LOST
#ifdef BREAK_X2_forgets_its_vote
		; r[a].term--; r[a].leads = false
#endif
#ifdef BREAK_X3_truncates_lost_entries
		; truncate(a, i); r[a].leads = false
#endif
	}
	:: d_step { /* repair */
		r[a].payload[i] == LOST && hasCopy(a, b, i) -> r[a].payload[i] = r[b].payload[i];
		assert(r[a].payload[i] == r[a].termAt[i])
	}
	od
}

init {
	byte a, i;
	atomic {
		for (a : 0 .. 2) {
			for (i : 1 .. ENTRIES) { run steps(a, (a + 1) % 3, i); run steps(a, (a + 2) % 3, i) }
		}
	}
}
