/* Raft with a log that loses its end (rules Y1 to Y7, decision 62).
 *
 * Replica 0 may return to any earlier state of its log, term and vote. Each exchange is one step, but a leader remembers
 * what its followers have acknowledged. There are no snapshots and no changes of membership. check.sh defines each
 * BREAK_ in turn. The first one is a node without evidence, and must show two leaders in one term.
 */
#define TERMS 4
#define ENTRIES 2

typedef Replica {
	byte term, last;
	bool leads;
	byte termAt[ENTRIES + 1], match[3]
};
Replica r[3];
/* earlier is the state to which replica 0 returns. doubt is its highest term at that moment. */
Replica earlier;
bool hasLost;
byte doubt;
byte committed[ENTRIES + 1], committedIn[ENTRIES + 1];
bool hadLeader[TERMS + 1];
hidden byte k;

#define matches(a, b, i) (i <= r[a].last && i <= r[b].last && r[a].termAt[i] == r[b].termAt[i])
#define rank(a) (r[a].termAt[r[a].last] * (ENTRIES + 1) + r[a].last)
#define grants(b, a) (r[b].term <= r[a].term && rank(a) >= rank(b))

#define isUnsure(a) (a == 0 && hasLost && r[0].termAt[r[0].last] <= doubt)
#ifdef BREAK_Y1_has_no_evidence
#define ONLY_LEADERS
#undef isUnsure
#define isUnsure(a) false
#endif
#ifdef BREAK_Y6_counts_an_unsure_vote
#undef isUnsure
#define isUnsure(a) false
#endif
#ifdef BREAK_Y6_is_sure_with_a_new_term
#undef isUnsure
#define isUnsure(a) (a == 0 && hasLost && r[0].term <= doubt + 1)
#endif

#define follow(n, t) r[n].term = t; r[n].leads = false; r[n].match[0] = 0; r[n].match[1] = 0; r[n].match[2] = 0

inline copy(from, to) {
	to.term = from.term; to.last = from.last;
	for (k : 1 .. ENTRIES) { to.termAt[k] = from.termAt[k] }
}

inline win(a) {
	assert(!hadLeader[r[a].term]);
#ifndef ONLY_LEADERS
	for (k : 1 .. ENTRIES) { assert(!committed[k] || committedIn[k] > r[a].term || r[a].termAt[k] == committed[k]) };
#endif
	hadLeader[r[a].term] = true; r[a].leads = true
}

/* The steps of replica a with its peer b and the entry i. */
proctype steps(byte a, b, i) {
end:	do
	:: d_step { /* two sure replicas elect a */
		i == 1 && r[a].term < TERMS && grants(b, a) && !isUnsure(a) && !isUnsure(b) ->
		follow(b, r[a].term + 1); follow(a, r[b].term); win(a)
	}
	:: d_step { /* all elect a */
		i == 1 && r[a].term < TERMS && grants(b, a) && grants(3 - a - b, a) ->
		follow(b, r[a].term + 1); follow(3 - a - b, r[b].term); follow(a, r[b].term); win(a)
	}
	:: d_step { i == 1 && r[b].term < r[a].term -> follow(b, r[a].term) }
	:: d_step { r[a].leads && r[a].last + 1 == i -> r[a].last = i; r[a].termAt[i] = r[a].term }
	:: d_step { /* replicate */
		r[a].leads && r[b].term == r[a].term && i <= r[a].last && matches(a, b, i - 1) && r[a].match[b] < i ->
		if
		:: matches(a, b, i)
		:: else -> for (k : i .. ENTRIES) { r[b].termAt[k] = 0 }; r[b].last = i; r[b].termAt[i] = r[a].termAt[i]
		fi;
		r[a].match[b] = i
	}
#ifndef ONLY_LEADERS
	:: d_step { /* a heartbeat carries a commit index up to what the leader remembers */
		i == 1 && r[a].leads && r[b].term == r[a].term -> assert(r[a].match[b] <= r[b].last)
	}
	:: d_step { /* commit */
		r[a].leads && r[a].match[b] >= i && r[a].termAt[i] == r[a].term ->
		for (k : 1 .. i) {
			if
			:: committed[k] -> assert(committed[k] == r[a].termAt[k])
			:: else -> committed[k] = r[a].termAt[k]; committedIn[k] = r[a].term
			fi
		};
		skip
	}
#endif
	od
}

proctype disk() {
	d_step { copy(r[0], earlier); skip };
end:	d_step {
		r[0].term < TERMS -> doubt = r[0].term; hasLost = true;
		copy(earlier, r[0]);
#if defined(BREAK_Y1_has_no_evidence)
		follow(0, r[0].term);
#else
#ifdef BREAK_Y2_evidence_lacks_the_last_term
		doubt = (doubt > r[0].term -> doubt - 1 : doubt);
#endif
#ifdef BREAK_Y5_keeps_its_highest_term
		follow(0, doubt);
#else
		follow(0, doubt + 1);
#endif
#endif
		earlier.term = 0; earlier.last = 0;
		for (k : 1 .. ENTRIES) { earlier.termAt[k] = 0 };
		skip
	}
}

init {
	byte a, i;
	atomic {
		run disk();
		for (a : 0 .. 2) {
			for (i : 1 .. ENTRIES) { run steps(a, (a + 1) % 3, i); run steps(a, (a + 2) % 3, i) }
		}
	}
}
