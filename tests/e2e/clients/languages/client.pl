# Tests Redis.pm, which has no cluster mode: client.pl PLAIN_PORTS CLUSTER_PORTS. See languages.py.
use strict;
use warnings;
use JSON::PP;
use Redis;
use Time::HiRes qw(time sleep);

my $KEYS   = 200;
my $LOAD_S = 4;
my ($redis, $there) = map { Redis->new(server => "127.0.0.1:$_", read_timeout => 10) } split /,/, $ARGV[0];

sub equal {
    my ($got, $expected, $words) = @_;
    ($got, $expected) = map { encode_json([$_]) } $got, $expected;
    die "FAILED $words: expected $expected, got $got\n" if $got ne $expected;
}

equal($redis->setex('pl:word', 100, 'value'), 'OK', 'SETEX');
equal($there->get('pl:word'), 'value', 'GET through another node');
equal($redis->mset('pl:a', 1, 'pl:b', 2), 'OK', 'MSET');
equal([$there->mget('pl:a', 'pl:b', 'pl:c')], ['1', '2', undef], 'MGET');
my @counted;
$redis->incr('pl:count', sub { push @counted, $_[0] + 0 }) for 1 .. $KEYS;
$redis->wait_all_responses;
equal(\@counted, [1 .. $KEYS], 'a pipeline of INCR');
equal(scalar(@{[$there->keys('pl:*')]}), 4, 'KEYS');
equal($there->info->{redis_version}, '8.4.0', 'INFO is parsed');
equal($redis->set('lock:pl', 1, 'NX'), 'OK', 'SET NX');
equal(0 + $there->setnx('lock:pl', 2), 0, 'SETNX of an existing key');

$| = 1;
print "READY Perl $^V, Redis.pm $Redis::VERSION\n";
<STDIN>;

# Keys are set one after the other while another node is killed.
my ($count, $worst, $last, @errors) = (0, 0, 0);
for (my $end = time + $LOAD_S; (my $begin = time) < $end; sleep 0.002) {
    if (!eval { $redis->set('load:' . $count++ % 100, 'x') }) {
        push @errors, $@;
        $last = $begin - $end + $LOAD_S;
    }
    $worst = time - $begin if time - $begin > $worst;
}
print encode_json({client => 'Redis.pm', count => $count, errors => \@errors, last => $last, worst => $worst}), "\n";
